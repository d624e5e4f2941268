package everyfleet

import (
	"crypto/ed25519"
	"github.com/rollcall-fleet/rollcall/fleet"
	"net/netip"
)

// These uses cover the exports of release 0.2.0 that the other files of this package do not.

var _ func(s string) bool = fleet.IsHostName
var _ fleet.Machines
var _ interface{ Has(addr netip.Addr) bool } = *new(fleet.Machines)
var _ func(list []netip.Addr) fleet.Machines = fleet.MachinesOf

func _(x *fleet.Member)  { var v fleet.Registered = x.Registered; x.Registered = v }
func _(x *fleet.Probe)   { var v uint16 = x.Port; x.Port = v }
func _(x *fleet.Receipt) { var v int = x.Programs; x.Programs = v }

var _ fleet.Registered

func _(x *fleet.Registered) { var v string = x.By; x.By = v }
func _(x *fleet.Registered) { var v bool = x.Named; x.Named = v }
func _(x *fleet.Registered) { var v bool = x.Refused; x.Refused = v }
func _(x *fleet.Registered) { var v bool = x.Watched; x.Watched = v }
func _(x *fleet.Registered) { var v bool = x.Vanished; x.Vanished = v }

const _ fleet.Role = fleet.RoleAgent

var _ func(fleetName string, service string, addr netip.AddrPort, key ed25519.PrivateKey) string = fleet.SignEndpoint
var _ func(fleetName string, m fleet.Member, keys []ed25519.PublicKey) bool = fleet.VerifyEndpoint
