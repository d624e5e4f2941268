package assignment

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestAssignmentVersionContainsTheNumberOfEndpoints(t *testing.T) {
	for version, want := range map[string]struct {
		endpoints int
		digest    string
		counted   bool
	}{
		"1-12-0123456789abcdef":          {12, "0123456789abcdef", true},
		"2-0-0123456789abcdef":           {0, "0123456789abcdef", true},
		"0123456789abcdef":               {},
		"":                               {},
		"1":                              {},
		"1-12-0123":                      {},
		"1--0123456789abcdef":            {},
		"1-+2-0123456789abcdef":          {},
		"1-9999999999-0123456789abcdef":  {},
		"1-1-1-0123456789abcdef":         {},
		"1-1-0123456789abcdeg":           {},
		strings.Repeat("1-", 100) + "12": {},
	} {
		endpoints, digest, counted := ParseVersion(version)
		if endpoints != want.endpoints || digest != want.digest || counted != want.counted {
			t.Errorf("ParseVersion(%q) unexpectedly returned %d, %q, %v", version, endpoints, digest, counted)
		}
	}
	if v := mustEncodeService(t, registrytest.LargeService(5, 1)).Version(); !strings.HasPrefix(v, "1-5-") {
		t.Errorf("the version of five endpoints is %s, want the prefix 1-5-", v)
	}
}
