package everyeds

import (
	"context"
	"crypto/tls"
	"github.com/rollcall-fleet/rollcall/eds"
	"net/netip"
	"time"
)

// These uses cover the exports of release 0.2.0 that the other files of this package do not.

func _(x *eds.Access) { var v []string = x.Registrars; x.Registrars = v }
func _(x *eds.Access) { var v int = x.Held; x.Held = v }

var _ eds.Collector

func _(x *eds.Collector) { var v string = x.URL; x.URL = v }
func _(x *eds.Collector) { var v map[string]string = x.Headers; x.Headers = v }
func _(x *eds.Collector) { _ = &x.TLS }
func _(x *eds.Collector) { var v time.Duration = x.Timeout; x.Timeout = v }

var _ interface{ Check() error } = *new(eds.Collector)
var _ eds.Machines

func _(x *eds.Machines) { var v bool = x.Join; x.Join = v }
func _(x *eds.Machines) {
	var v func(ctx context.Context, server string, token string) = x.Here
	x.Here = v
}
func _(x *eds.Machines) { var v []string = x.Hosts; x.Hosts = v }
func _(x *eds.Machines) { var v []byte = x.Authority; x.Authority = v }
func _(x *eds.Machines) { var v []byte = x.Keys; x.Keys = v }
func _(x *eds.Machines) { var v []string = x.Known; x.Known = v }

var _ interface{ Error() string } = *new(eds.Mistake)

func _(x *eds.Options) { var v eds.Machines = x.Machines; x.Machines = v }
func _(x *eds.Options) { var v bool = x.LeanEndpoints; x.LeanEndpoints = v }
func _(x *eds.Options) { var v int = x.Aperture; x.Aperture = v }
func _(x *eds.Options) { var v float64 = x.MaxFailed; x.MaxFailed = v }
func _(x *eds.Options) { var v netip.AddrPort = x.ConsulHTTP; x.ConsulHTTP = v }
func _(x *eds.Options) { var v eds.Collector = x.Collector; x.Collector = v }

var _ interface {
	Pair() (tls.Certificate, error)
} = *new(eds.TLSFiles)

func _(x *eds.Trust) { var v int = x.AgentEndpoints; x.AgentEndpoints = v }
func _(x *eds.Trust) { var v []string = x.Reserved; x.Reserved = v }
