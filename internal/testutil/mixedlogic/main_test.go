package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyMixedConditionsWithoutParenthesesAreRejected(t *testing.T) {
	for condition, want := range map[string]string{
		"a && b && c":           "",
		"a || b || c":           "",
		"(a && b) || c":         "",
		"a && (b || c)":         "",
		"a || f(b && c)":        "",
		"a && b || c":           "x.go:2:9: && is mixed with ||",
		"a || b && c":           "x.go:2:9: && is mixed with ||",
		"a || b && c || d":      "x.go:2:9: && is mixed with ||",
		"f(a && (b || c && d))": "x.go:2:17: && is mixed with ||",
		"a &&":                  "expected operand",
	} {
		path := filepath.Join(t.TempDir(), "x.go")
		if err := os.WriteFile(path, []byte("package x\nvar v = "+condition+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		ok := check(&out, []string{path})
		if ok != (want == "") || !strings.Contains(out.String(), want) {
			t.Errorf("%s: ok is %t with the output %q, want %q", condition, ok, &out, want)
		}
	}
}
