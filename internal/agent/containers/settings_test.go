package containers

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestLabelsDeclareHTTPSettings(t *testing.T) {
	endpoints, refused := endpointsFromLabels(recordedContainer(t, "published", "rollcall.service=chat",
		"rollcall.sticky=True", "rollcall.internal=false", "rollcall.request-timeout=2m", "rollcall.protocol=https"), home)
	want := fleet.HTTPSettings{Sticky: "true", RequestTimeout: "2m0s"}
	if len(endpoints) != 1 || endpoints[0].Member.Settings != want || endpoints[0].Member.Protocol != fleet.ProtocolHTTPS {
		t.Errorf("got %+v, and the refusals %+v", endpoints, refused)
	}
	for label, reason := range map[string]string{
		"rollcall.retry-on=200": `label rollcall.retry-on: "200" is not valid`,
		"rollcall.internl=true": "did you mean rollcall.internal?",
	} {
		_, refused := endpointsFromLabels(recordedContainer(t, "published", "rollcall.service=chat", label), home)
		if len(refused) != 1 || !strings.Contains(refused[0].Reason, reason) {
			t.Errorf("%s: the refusals are %+v, want %q", label, refused, reason)
		}
	}
}

func TestProtocolLabelHTTP1H2MeansH2WithAWarning(t *testing.T) {
	for value, wantWarning := range map[string]bool{"h2": false, "http1h2": true} {
		c := recordedContainer(t, "published", "rollcall.service=shop", "rollcall.protocol="+value)
		endpoints, refused := endpointsFromLabels(c, home)
		if len(endpoints) != 1 {
			t.Fatalf("%s was refused: %+v", value, refused)
		}
		if e := endpoints[0]; e.Member.Protocol != fleet.ProtocolH2 || (e.Warning != "") != wantWarning {
			t.Errorf("%s results in the protocol %q and the warning %q", value, e.Member.Protocol, e.Warning)
		}
	}
}
