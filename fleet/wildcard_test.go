package fleet

import (
	"slices"
	"strings"
	"testing"
)

const metadataPrefix = `{"v":1,"r":"upstream","t":1753000000123,"s":"web","a":"10.0.0.1:80",`

func TestRouteWildcardMustBeTheWholeFirstLabel(t *testing.T) {
	for text, want := range map[string]Route{
		"*.Example.org": {"*.example.org", "/"}, "*.example.org/api/": {"*.example.org", "/api"}, "*": {"*", "/"}, "*/api": {"*", "/api"},
	} {
		if got, err := ParseRoute(text); err != nil || got != want {
			t.Errorf("%q is %+v, %v, want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{"*.", "**", "*example.org", "a.*.org", "example.*", "*.*.org", "*..org", "*:80", "*.example.org:80"} {
		if got, err := ParseRoute(text); err == nil {
			t.Errorf("%q was accepted as %+v", text, got)
		}
	}
}

func TestWildcardRoutesAreEncodedInASeparateMetadataField(t *testing.T) {
	// A server that does not know the field puts it after those that it knows, and must get the signed bytes.
	const meta = metadataPrefix + `"u":["example.org"],"b":"h2","st":"true","uw":["*.example.org/api"]}`
	m, err := Decode([]byte(meta))
	if want := []Route{{"example.org", "/"}, {"*.example.org", "/api"}}; err != nil || !slices.Equal(m.Routes, want) {
		t.Fatalf("the routes are %v, %v, want %v", m.Routes, err, want)
	}
	slices.Reverse(m.Routes)
	if again, err := Encode(m); err != nil || string(again) != meta {
		t.Errorf("encoded as %s, %v, want the original metadata", again, err)
	}
	m.Routes = []Route{{"*", "/api"}}
	if _, err := Encode(m); err == nil || !strings.Contains(err.Error(), "rollcall route set") {
		t.Errorf("for a catch-all route, the error is %v, want a suggestion of rollcall route set", err)
	}
}

func TestDecodeRejectsMetadataWithInvalidWildcardRoutes(t *testing.T) {
	for field, want := range map[string]string{
		`"u":["*.example.org"]`:  "wrong field",
		`"uw":["example.org"]`:   "wrong field",
		`"uw":["*.Example.org"]`: "canonical",
		`"uw":["*.a","*.a"]`:     "twice",
		`"uw":["*"]`:             "only an operator",
	} {
		if _, err := Decode([]byte(metadataPrefix + field + "}")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %q", field, err, want)
		}
	}
}
