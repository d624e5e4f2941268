package envoyrun

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/certdir"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/sds"
)

func TestServerForCertificatesMayBeAHostOrAURL(t *testing.T) {
	for server, want := range map[string]string{
		"10.0.0.5":                "10.0.0.5:8080",
		"eds.example.org:9000":    "eds.example.org:9000",
		"fd00::5":                 "[fd00::5]:8080",
		"https://10.0.0.5:8080/":  "10.0.0.5:8080",
		"https://eds.example.org": "eds.example.org:443",
		"http://10.0.0.5:8080":    "",
	} {
		if got, err := httpsAddress(server); got != want || (err != nil) != (want == "") {
			t.Errorf("%s gives %q, %v, want %q", server, got, err, want)
		}
	}
}

func TestOwnCertificatesTakePrecedenceWhileTheyAreValid(t *testing.T) {
	now := time.Now()
	var own []certdir.Certificate
	var sites []envoy.Certificate
	var automatic []sitekeys.Certificate
	for _, c := range []struct {
		name string
		left time.Duration
	}{{"valid.test", 48 * time.Hour}, {"*.apps.test", 48 * time.Hour}, {"ending.test", time.Minute}, {"expired.test", -time.Minute}} {
		own = append(own, certdir.Certificate{Names: []string{c.name}, NotBefore: now.AddDate(0, -1, 0), NotAfter: now.Add(c.left)})
		sites = append(sites, envoy.Certificate{Names: []string{c.name}, Followed: "file"})
		automatic = append(automatic, sitekeys.Certificate{Host: strings.Replace(c.name, "*", "wiki", 1)})
	}
	secrets := make(map[string]sds.Secret)
	var got []string
	for _, c := range addAutoCertificates(sites, sitekeys.NewNames(preferredNames(own, now)), automatic, secrets) {
		_, isAutomatic := secrets[c.Followed]
		got = append(got, fmt.Sprint(c.Names, isAutomatic))
	}
	if want := []string{"[valid.test] false", "[*.apps.test] false", "[ending.test] false", "[expired.test] true"}; !slices.Equal(got, want) {
		t.Errorf("Envoy gets %q, want %q", got, want)
	}
	if got, want := selfSuppliedNames(own, now), []string{"valid.test", "*.apps.test"}; !slices.Equal(got, want) {
		t.Errorf("the names that need no order are %q, want %q", got, want)
	}
}
