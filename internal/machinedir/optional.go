package machinedir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
)

// Location is the contents of LocationFile.
type Location struct {
	Region string `json:"region,omitempty"`
	Zone   string `json:"zone,omitempty"`
}

// Location returns the machine's location, or the zero value if none was saved.
func (d Dir) Location() (Location, error) { return Decode[Location](d, LocationFile) }

// Addresses holds the part of AddressesFile that the libraries need.
type Addresses struct {
	// The address at which other machines reach this one through 1:1 NAT.
	PublicIP netip.Addr `json:"public_ip,omitzero"`
}

// PublicIP returns Addresses.PublicIP, or the zero value if none was saved.
func (d Dir) PublicIP() (netip.Addr, error) {
	saved, err := Decode[Addresses](d, AddressesFile)
	return saved.PublicIP, err
}

// ReadOptional is like Read, but returns nil if there is no such file or no directory.
func (d Dir) ReadOptional(name string) ([]byte, error) {
	file, err := d.Read(name)
	if d == "" || errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return file, err
}

// InvalidError reports a file that can be read, but not decoded.
type InvalidError struct {
	Path string
	Err  error
}

func (e *InvalidError) Error() string { return e.Path + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *InvalidError) Unwrap() error { return e.Err }

// Decode returns the value in one of d's JSON files, or the zero value if the file is missing or empty.
func Decode[T any](d Dir, name string) (T, error) {
	var value, zero T
	file, err := d.ReadOptional(name)
	if err != nil || len(file) == 0 {
		return zero, err
	}
	text, err := textfile.Decode(file) // encoding/json would silently replace invalid bytes.
	if err == nil {
		err = json.Unmarshal(text, &value)
	}
	if err != nil {
		return zero, &InvalidError{Path: d.Path(name), Err: err}
	}
	return value, nil
}
