package operator

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
)

// progressEvent is the name of the events that report how many clients have acknowledged a change. They are not changes
// themselves.
const progressEvent = "progress"

// textPrinter prints a human-readable line for each change.
type textPrinter struct {
	out io.Writer
	now func() time.Time
}

func (p *textPrinter) event(e client.Event) error {
	if e.Name == progressEvent {
		return nil
	}
	_, err := fmt.Fprintln(p.out, show.Event(p.now(), e))
	return err
}

// reset prints a line for each current endpoint.
func (p *textPrinter) reset(state map[string]client.Service) error {
	for _, name := range slices.Sorted(maps.Keys(state)) {
		for _, h := range state[name].Hosts {
			if _, err := fmt.Fprintln(p.out, show.Endpoint(p.now(), name, h)); err != nil {
				return err
			}
		}
	}
	return nil
}

// jsonPrinter prints one JSON object per line for each event.
type jsonPrinter struct{ out io.Writer }

type jsonLine struct {
	Event string                    `json:"event"`
	ID    string                    `json:"id,omitempty"`
	Data  json.RawMessage           `json:"data,omitempty"`
	State map[string]client.Service `json:"state,omitzero"` // The services by name. Set only for a reset event.
}

func (j *jsonPrinter) event(e client.Event) error {
	return json.NewEncoder(j.out).Encode(jsonLine{Event: e.Name, ID: e.ID, Data: e.Data})
}

func (j *jsonPrinter) reset(state map[string]client.Service) error {
	return json.NewEncoder(j.out).Encode(jsonLine{Event: client.Reset, State: state})
}
