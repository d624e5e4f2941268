package envoyrun

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestOnlyAnEnvoyAfterTheTestedOneIsCalledNewer(t *testing.T) {
	tested := parseMinorVersion("version: 0/" + envoy.Version)
	for version, want := range map[int]bool{0: false, tested - 1: false, tested: false, tested + 1: true} {
		if got := versionWarning("envoy", version, true); strings.Contains(got, "newer") != want {
			t.Errorf("the warning for Envoy 1.%d is %q", version, got)
		}
	}
}
