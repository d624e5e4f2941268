package api

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestDryRunCountsTheClientsThatWouldReceiveAnHTTPSetting(t *testing.T) {
	var a apiHandler
	a.PreviewAssignment = func(registry.Service) (string, int) { return "", 0 }
	a.ClusterAcks = func(string) ledger.AckStatus { return ledger.AckStatus{Total: 2} }
	public, internal := registry.Service{Name: "admin"}, registry.Service{Name: "admin"}
	internal.Internal = "true"
	if got := a.previewService(internal, public).Clients; got != 2 {
		t.Errorf("%d clients would receive the change, want 2", got)
	}
	if got := a.previewService(internal, internal).Clients; got != 0 {
		t.Errorf("%d clients would receive an unchanged setting, want 0", got)
	}
}
