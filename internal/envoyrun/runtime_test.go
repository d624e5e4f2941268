package envoyrun

import "testing"

func TestOnlyEnvoysThatHaveTheFlagCountPendingRequests(t *testing.T) {
	for output, want := range map[string]bool{
		"\n/opt/1.40.0/envoy  version: dc2d309/1.36.2/Clean/RELEASE/BoringSSL\n": false,
		"envoy  version: 0ebfcfe/1.38.3/Clean/RELEASE/BoringSSL":                 false,
		"envoy  version: 8eea328/1.39.0/Clean/RELEASE/BoringSSL":                 true,
		"envoy  version: 9e55809/1.41.0-dev/Modified/DEBUG/BoringSSL":            true,
		"usage: a wrapper that knows no --version":                               false,
	} {
		if got := canCountPendingRequests(parseMinorVersion(output)); got != want {
			t.Errorf("the result for %q is %t", output, got)
		}
	}
}
