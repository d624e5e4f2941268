package status

import (
	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// remedy is a command that reverses an operator's change, together with what the console needs to do the same. The zero
// value means that there is none.
type remedy struct {
	command string
	unpins  bool
	revokes string // The ID of an override.
}

func unpinRemedy(service string) remedy {
	return remedy{command: "rollcall unpin " + shellQuote(service), unpins: true}
}

func undoRemedy(key override.Key) remedy {
	return remedy{command: "rollcall undo " + key.ID(), revokes: key.ID()}
}

// spareRemedy returns what puts a spare endpoint back in service.
func spareRemedy(spare *registry.Spare) remedy {
	if o := spare.By[0]; o.Kind() == override.KindSelection {
		return undoRemedy(o.Key)
	}
	return remedy{command: spare.Remedy()}
}

// offerIn makes r the remedy of f, unless f has one.
func (r remedy) offerIn(f *client.Finding) {
	if f.Then == "" {
		f.Then, f.ThenUnpins, f.ThenRevokes = r.command, r.unpins, r.revokes
	}
}
