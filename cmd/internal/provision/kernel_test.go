package provision

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/retransmit"
)

func TestFewerRetriesAreRecommendedForAnEnvoyOnAnOldKernel(t *testing.T) {
	for name, tt := range map[string]struct {
		role   joinclient.Role
		kernel retransmit.Kernel
		want   bool
	}{
		"old kernel":  {joinclient.Envoy, retransmit.Kernel{Retries: 15}, true},
		"already set": {joinclient.Envoy, retransmit.Kernel{Retries: 6}, false},
		"new kernel":  {joinclient.Envoy, retransmit.Kernel{HasCap: true, Retries: 15}, false},
		"no Envoy":    {joinclient.Upstream, retransmit.Kernel{Retries: 15}, false},
	} {
		m := joinedMachine(tt.role, client.Setup{})
		m.kernel = tt.kernel
		p, err := decide(Request{}, m)
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		printResult(&out, p, m)
		if strings.Contains(out.String(), "net.ipv4.tcp_retries2=6") != tt.want {
			t.Errorf("%s: init prints\n%s", name, &out)
		}
	}
}
