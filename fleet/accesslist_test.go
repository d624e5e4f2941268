package fleet_test

import (
	"crypto/sha1"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const someHash = "AAAAAAAAAAAAAAAAAAAAAAAAAAA"

func TestNewPasswordIsLongRandomAndMatchesItsHash(t *testing.T) {
	password, hash := fleet.NewPassword()
	other, _ := fleet.NewPassword()
	const bitsPerLetter = 5 // Base 32.
	if len(password)*bitsPerLetter < 128 || password == other || sha1.Sum([]byte(password)) != hash {
		t.Errorf("got %q with the hash %x, and then %q", password, hash, other)
	}
}

func TestNoEndpointCanDeclareAnAccessList(t *testing.T) {
	setting, _ := fleet.FindHTTPSetting("forward_auth")
	for _, text := range []string{"@rollcall/", "@rollcall/192.0.2.7", "@rollcall/ann=" + someHash} {
		var s fleet.HTTPSettings
		if err := setting.Declare(&s, text); err == nil || s.RequiresLogin() {
			t.Errorf("declaring %q gives %q and the error %v", text, s.ForwardAuth, err)
		}
	}
}

func FuzzParsedAccessListIsCanonicalAndIsDescribedWithoutHashes(f *testing.F) {
	for _, seed := range []string{
		"", "192.0.2.7/32,10.0.0.0/8,10.0.0.0/8", "bob=" + someHash + ",2001:DB8::/48,ann=" + someHash, "ann=x", "a\n=" + someHash, "::/0", ",",
	} {
		f.Add(seed)
	}
	setting, _ := fleet.FindHTTPSetting("forward_auth")
	f.Fuzz(func(t *testing.T, entries string) {
		value, err := setting.Parse(fleet.AccessListMarker + entries)
		if err != nil {
			return
		}
		if err := (fleet.HTTPSettings{ForwardAuth: value}).Check(); err != nil || strings.ContainsAny(value, " \n") {
			t.Errorf("%q becomes %q: %v", entries, value, err)
		}
		if text := setting.Describe(value); strings.ContainsAny(text, "=") {
			t.Errorf("%q is described as %q", value, text)
		}
	})
}
