package fleet_test

import (
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func parseHeaders(text string) (string, error) {
	setting, _ := fleet.FindHTTPSetting("headers")
	return setting.Parse(text)
}

func TestParsingResponseHeadersPreservesNamesAndValues(t *testing.T) {
	got, err := parseHeaders("\r\n X-Odd:100%, a%20b,%HOSTNAME%  \r\n\r\nLink : <https://example.org/ä>; rel=\"X\"\nServer: \n")
	want := map[string]string{"X-Odd": "100%, a%20b,%HOSTNAME%", "Link": `<https://example.org/ä>; rel="X"`, "Server": ""}
	if headers := maps.Collect(fleet.HTTPSettings{Headers: got}.ResponseHeaders()); err != nil || !maps.Equal(headers, want) {
		t.Errorf("got %q, %v", headers, err)
	}
}

func TestParsingResponseHeadersRejectsMalformedReservedOrOversizedInput(t *testing.T) {
	var many strings.Builder
	for i := range 51 {
		fmt.Fprintf(&many, "X-%d: a\n", i)
	}
	for text, reason := range map[string]string{
		"":                                 "at least one header",
		"X-Frame-Options":                  `want "Name: value"`,
		"X Frame: a":                       `want "Name: value"`,
		":status: 200":                     `want "Name: value"`,
		"content-LENGTH: 1":                "cannot be set or removed",
		"Transfer-Encoding:":               "cannot be set or removed",
		"Set-Cookie: a=b":                  "cannot be set or removed",
		"Location: /":                      "cannot be set or removed",
		"Content-Type:":                    "cannot be set or removed",
		"-Server:":                         `"Name:" to remove`,
		"A: b\nX-Frame-Options DENY":       `"X-Frame-Options DENY" is not valid`,
		"Host: a":                          "cannot be set or removed",
		"Grpc-Status: 0":                   "cannot be set or removed",
		"A: b\rc":                          "unprintable",
		"A: b\x00":                         "unprintable",
		"A: \xff":                          "unprintable",
		"Vary: a\nvary: b":                 "given twice",
		"A: " + strings.Repeat("%", 8<<10): "at most 8192",
		many.String():                      "at most 50",
	} {
		if _, err := parseHeaders(text); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%.40q: got %v, want %q", text, err, reason)
		}
	}
}

func FuzzParsedHeadersAreCanonical(f *testing.F) {
	f.Add("X-Frame-Options: DENY\r\nServer:")
	f.Add("a:b:c\n\n off ")
	f.Fuzz(func(t *testing.T, text string) {
		value, err := parseHeaders(text)
		if err != nil {
			return
		}
		if err := (fleet.HTTPSettings{Headers: value}).Check(); err != nil || strings.ContainsAny(value, "\r\x00") {
			t.Errorf("%q becomes %q: %v", text, value, err)
		}
	})
}

// An older release writes the fields that it does not know last, and verifies the signature over the result.
func TestMetadataEncodesNewerSettingsAfterOlderFieldsForCompatibility(t *testing.T) {
	m := fleet.Member{
		Role: fleet.RoleUpstream, Started: time.Unix(1, 0), Service: "web", Probe: fleet.Probe{Kind: fleet.ProbeTCP},
		Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Weight: 1, Health: fleet.Healthy},
		Routes:   []fleet.Route{{Host: "*.example.org", Prefix: "/"}},
		Settings: fleet.HTTPSettings{Sticky: "true", Headers: "Link: <a>\nServer:", Compress: "true", CanonicalHost: "example.org"},
		Unknown:  `"later":1`,
	}
	const want = `"st":"true","uw":["*.example.org"],"hd":"Link: <a>\nServer:","cz":"true","ch":"example.org","later":1}`
	b, err := fleet.Encode(m)
	if err != nil || !strings.HasSuffix(string(b), want) {
		t.Fatalf("the metadata is %s, %v", b, err)
	}
	if got, err := fleet.Decode(b); err != nil || got.Settings != m.Settings || got.Unknown != m.Unknown {
		t.Errorf("decoded %+v, %v", got, err)
	}
	for valid, invalid := range map[string]string{"Server": "Upgrade", `"cz":"true"`: `"cz":true`, `"ch"`: `"CH"`} {
		if _, err := fleet.Decode([]byte(strings.Replace(string(b), valid, invalid, 1))); err == nil {
			t.Errorf("metadata with %s was accepted", invalid)
		}
	}
}
