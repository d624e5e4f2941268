package replace

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

func TestReplacingDifferentApplicationsGetsAWarning(t *testing.T) {
	for _, tt := range []struct{ project, label, want string }{
		{"other", "", "a and b belong to different Compose projects"},
		{"", "route=b.test", "a and b have no host in common"},
		{"shop", "route=b.test,a.test/api", ""},
		{"", "", ""},
	} {
		a, b := shopWith("a", "route=a.test"), shopWith("b", strings.Fields(tt.label)...)
		a.Labels[containers.ComposeProjectLabel] = "shop"
		b.Labels[containers.ComposeProjectLabel] = tt.project
		var out strings.Builder
		r := &replacer{Out: &out}
		r.warnOfUnrelated([]containers.Info{a, b})
		if got := out.String(); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%+v: it prints %q", tt, got)
		}
	}
}
