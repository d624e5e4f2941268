package fleet_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestHTTPSettingValuesAreValidatedAndNormalizedWhenParsed(t *testing.T) {
	for name, cases := range map[string]map[string]string{ // An empty result means an error.
		"sticky":          {"TRUE": "true", "false": "false", "off": "false", "yes please": "", "": ""},
		"request-timeout": {"2m": "2m0s", "Off": "off", "30": "", "0s": "", "-1s": "", "25h": "", "true": ""},
		"hold":            {"1s": "1s", "60s": "1m0s", "Off": "off", "30": "", "999ms": "", "61s": "", "true": ""},
		"retry_on":        {"503, 502,503": "502,503", "off": "off", "200": "", "600": "", "502,": "", "5xx": ""},
		"forward-auth": {
			" gate/Check ": "gate/Check", "sso/": "sso/", "a/authz/*": "a/authz/*", "gate/a?group=b": "gate/a?group=b", "OFF": "off",
			"gate": "", "/check": "", "http://gate/check": "", "gate:80/check": "", "gate/a b": "", "gate/a\nb": "", "gate/a#b": "",
			"gate/ü": "", "gate/" + strings.Repeat("x", 256): "", "": "", "Required": "required",
		},
		"canonical-host": {
			" Example.ORG. ": "example.org", "off": "off", "https://example.org": "", "example.org:443": "", "example.org/a": "",
			"*.example.org": "", "shop": "", "192.0.2.1": "", "": "",
		},
	} {
		setting, _ := fleet.FindHTTPSetting(name)
		for text, want := range cases {
			if got, err := setting.Parse(text); got != want || (err != nil) != (want == "") {
				t.Errorf("%s %q: got %q, %v; want %q", name, text, got, err, want)
			}
		}
	}
}

func TestEveryHTTPSettingHasAMatchingJSONField(t *testing.T) {
	if fields := reflect.TypeFor[fleet.HTTPSettings]().NumField(); fields != len(fleet.AllHTTPSettings()) {
		t.Errorf("there are %d fields for %d definitions", fields, len(fleet.AllHTTPSettings()))
	}
	for _, setting := range fleet.AllHTTPSettings() {
		var s fleet.HTTPSettings
		setting.Set(&s, "x")
		if b, err := json.Marshal(s); err != nil || string(b) != fmt.Sprintf(`{%q:"x"}`, setting.Name) {
			t.Errorf("%s is encoded as %s, %v", setting.Name, b, err)
		}
	}
}

func TestEndpointCannotDeclareALogin(t *testing.T) {
	const command = "rollcall set SERVICE --forward-auth"
	setting, _ := fleet.FindHTTPSetting("forward-auth")
	for _, text := range []string{"gate/check", "not valid"} {
		var declared fleet.HTTPSettings
		if err := setting.Declare(&declared, text); err == nil || !strings.Contains(err.Error(), command) || declared.RequiresLogin() {
			t.Errorf("declaring %q gives %+v, %v", text, declared, err)
		}
	}
	_, err := fleet.Encode(fleet.Member{
		Role: fleet.RoleUpstream, Started: time.Unix(1, 0), Service: "web", Probe: fleet.Probe{Kind: fleet.ProbeTCP},
		Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Weight: 1, Health: fleet.Healthy},
		Settings: fleet.HTTPSettings{ForwardAuth: "gate/check"},
	})
	if err == nil || !strings.Contains(err.Error(), command) {
		t.Errorf("encoding a member with a login gives %v", err)
	}
}

func TestMetadataContainsOnlyNonDefaultSettings(t *testing.T) {
	m := fleet.Member{
		Role: fleet.RoleUpstream, Started: time.Unix(1, 0), Service: "web", Probe: fleet.Probe{Kind: fleet.ProbeTCP},
		Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.1:80"), Weight: 1, Health: fleet.Healthy},
	}
	for name, text := range map[string]string{"sticky": "true", "internal": "false", "retry-on": "503,502"} {
		setting, _ := fleet.FindHTTPSetting(name)
		if err := setting.Declare(&m.Settings, text); err != nil {
			t.Fatal(err)
		}
	}
	b, err := fleet.Encode(m)
	if err != nil || !strings.HasSuffix(string(b), `"p":"tcp","st":"true","ro":"502,503"}`) {
		t.Fatalf("the metadata is %s, %v", b, err)
	}
	if got, err := fleet.Decode(b); err != nil || got.Settings != m.Settings || got.Unknown != "" {
		t.Errorf("decoded %+v, %v", got, err)
	}
	if _, err := fleet.Decode([]byte(strings.Replace(string(b), "502", "200", 1))); err == nil {
		t.Error("metadata with an invalid status code was accepted")
	}
}
