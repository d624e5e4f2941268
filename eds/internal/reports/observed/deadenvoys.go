package observed

import (
	"net/netip"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// Supervision is what `rollcall envoy run` has reported about one run of an Envoy. It is zero if there was no report.
type Supervision struct {
	Listener   netip.AddrPort `json:"listener,omitzero"`
	WasStopped bool           `json:"stopped,omitempty"`    // Whether Envoy has exited because the command was told to stop.
	ExitCause  string         `json:"exit_cause,omitempty"` // Empty unless an exit was reported.
}

// IsSupervised reports whether a requested stop of the Envoy would have been reported.
func (s Supervision) IsSupervised() bool { return s.Listener.IsValid() }

// DeadEnvoy is an Envoy that has left without a goodbye.
type DeadEnvoy struct {
	ledger.Death
	Supervision
	// Whether it has been gone for long enough to be a problem, and no EDS server has seen a successor.
	Confirmed bool `json:"confirmed,omitempty"`
}

// Name returns the name of the Envoy in findings. A supervised Envoy has the same name as in the findings about its reports,
// so that a crash loop that ends in its death needs only one dismissal.
func (d DeadEnvoy) Name() string {
	if d.IsSupervised() {
		return NameOfReportedEnvoy(d.Node, d.Addr, d.Listener)
	}
	return d.ClientKey.Name()
}

// NameOfReportedEnvoy returns a name such as edge@10.0.0.7:443. The port tells the Envoys on one machine apart.
func NameOfReportedEnvoy(node string, addr netip.Addr, listener netip.AddrPort) string {
	return sanitize.Name(node) + "@" + netip.AddrPortFrom(addr, listener.Port()).String()
}
