package provision

import (
	"strings"
	"testing"
)

func TestProductionServerSuggestsARouteThatNoDeployCanLose(t *testing.T) {
	const set, label = "\n    rollcall route set shop.example.org shop --ahead\n", "rollcall.route=shop.example.org"
	domains := []string{"example.org"}
	for name, tt := range map[string]struct {
		request            Request
		wantSet, wantLabel bool
	}{
		"real address": {Request{IP: private, Domains: domains}, true, false},
		"loopback":     {Request{Domains: domains}, false, true},
		"no domain":    {Request{IP: private}, false, false},
		"corrected":    {Request{IP: private, Domains: []string{"exmaple.org", "example.org"}}, true, false},
	} {
		out := initOutput(t, t.TempDir(), tt.request, emptyMachine())
		if strings.Contains(out, set) != tt.wantSet || strings.Contains(out, label) != tt.wantLabel {
			t.Errorf("%s: init prints\n%s", name, out)
		}
	}
}
