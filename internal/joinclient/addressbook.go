package joinclient

import (
	"encoding/json"
	"fmt"
	"net/netip"
)

// addressBook holds what a machine knows about addresses that the EDS servers cannot tell it. Like Location, it has a
// file of its own, because earlier releases reject a settings file with a key that they do not know.
type addressBook struct {
	// The address at which other machines reach this one through 1:1 NAT.
	PublicIP netip.Addr `json:"public_ip,omitzero"`
	// Whether the user chose the machine's address, meaning that it differs from the kernel's default source address
	// for the EDS servers. A chosen address is never replaced automatically.
	IsChosen bool        `json:"chosen,omitempty"`
	Alias    serverAlias `json:"alias,omitzero"`
}

func (d Dir) addressBook() (addressBook, error) {
	text, err := d.readOptional(addressesFile)
	if err != nil || len(text) == 0 {
		return addressBook{}, err
	}
	var b addressBook
	if err := json.Unmarshal(text, &b); err != nil {
		return addressBook{}, fmt.Errorf("%s is invalid: remove it, and run `rollcall join`: %w", d.path(addressesFile), err)
	}
	return b, nil
}

// marshal returns the contents of the addresses file, which are empty for the zero value.
func (b addressBook) marshal() []byte {
	if b == (addressBook{}) {
		return nil
	}
	text, _ := json.Marshal(b) // Marshalling strings and addresses cannot fail.
	return append(text, '\n')
}

// PublicIP returns the address at which other machines reach this one through 1:1 NAT, or the zero value if none was
// saved.
func (d Dir) PublicIP() (netip.Addr, error) {
	b, err := d.addressBook()
	return b.PublicIP, err
}
