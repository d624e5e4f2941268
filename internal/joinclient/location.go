package joinclient

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/machinedir"
)

// Location says where a machine is. It is the default of --region and --zone for the machine's commands.
//
// It has a file of its own, because stored machine directories have that file.
type Location machinedir.Location

// Validate returns an error if an endpoint could not have this location.
func (l Location) Validate() error {
	return errors.Join(fleet.CheckText("region", l.Region), fleet.CheckText("zone", l.Zone))
}

// Location returns the machine's location, or the zero value if none was saved.
func (d Dir) Location() (Location, error) {
	saved, err := machinedir.Dir(d).Location()
	if err != nil {
		return Location{}, err
	}
	l := Location(saved)
	if err := l.Validate(); err != nil {
		return Location{}, fmt.Errorf("%s: %w", d.path(locationFile), err)
	}
	return l, nil
}

// SetLocation replaces the location of a machine that has joined. The zero value removes it.
func (d Dir) SetLocation(l Location) error {
	if !d.Joined() {
		return ErrNotJoined
	}
	return d.saveLocation(l)
}

func (d Dir) saveLocation(l Location) error {
	if err := l.Validate(); err != nil {
		return err
	}
	unlock, err := d.lock()
	if err == nil {
		defer unlock()
		err = d.write(locationFile, l.marshal())
	}
	if err != nil {
		return fmt.Errorf("save this machine's location: %w", err)
	}
	return nil
}

// marshal returns the contents of the location file, which are empty for the zero value.
func (l Location) marshal() []byte {
	if l == (Location{}) {
		return nil
	}
	text, _ := json.Marshal(l) // Marshalling strings cannot fail.
	return append(text, '\n')
}
