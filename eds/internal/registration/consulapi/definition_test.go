package consulapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestNullsAndDefaultsMeanNotSet(t *testing.T) {
	withFixture(t, func(r *fixture) {
		for _, fields := range []string{
			`"Check":{"TTL":null,"Interval":null,"Timeout":null,"Args":null,"Header":null,"Status":null},"Checks":null`,
			`"Kind":"typical","Connect":{"Native":false,"SidecarService":null},"Proxy":{ "Expose": { } },"Namespace":"default"`,
			`"Weights":{},"Locality":{},"Check":{"Header":{}},"Meta":null,"TaggedAddresses":null,"EnableTagOverride":null`,
		} {
			r.put(one, "service/register", `{"Name":"web","Port":80,"Tags":["az=eu-a"],`+fields+`}`)
			r.serves(webAddr, 1)
			if zone := r.only().Endpoint.Locality.Zone; zone != "eu-a" {
				t.Errorf("%s: the zone is %q", fields, zone)
			}
		}
	})
}

func TestTheDefaultOfSeveralPortsIsServedAndAllAreReturned(t *testing.T) {
	withFixture(t, func(r *fixture) {
		const ports = `[{"Name":"metrics","Port":9090,"Default":false},{"Name":"http","Port":80,"Default":true}]`
		r.put(one, "service/register", `{"Name":"web","Ports":`+ports+`}`)
		r.serves(webAddr, 1)
		described, _ := json.Marshal(r.Describe(endpointOf(r.decide(), "web", probe.KeyOf(r.only()))).Ports)
		_, listed := r.ask(one, http.MethodGet, "services", "")
		if string(described) != ports || !strings.Contains(listed, `"Port":80,"Ports":`+ports) {
			t.Errorf("the catalog has %s, and the agent lists %s", described, listed)
		}
	})
}

func TestTagsThatEnvoyCannotUseAreStillReturned(t *testing.T) {
	withFixture(t, func(r *fixture) {
		var tags []string
		for i := range 40 {
			tags = append(tags, fmt.Sprint("t", i), fmt.Sprint("e-", i, strings.Repeat("7", 600)))
		}
		encoded, _ := json.Marshal(tags)
		r.put(one, "service/register", `{"Name":"web","Port":80,"Check":{"TCP":"a:80","Interval":"1s"},"Tags":`+string(encoded)+`}`)
		r.serves(webAddr, 1)
		got := r.Describe(endpointOf(r.decide(), "web", probe.KeyOf(r.only()))).Tags
		if n := len(r.only().Endpoint.Tags); !slices.Equal(got, tags) || n != fleet.MaxTags {
			t.Errorf("%d of %d tags are returned, and the endpoint has %d", len(got), len(tags), n)
		}
		tooLong := `{"Name":"web","Port":80,"Tags":["` + strings.Repeat("7", 33<<10) + `"]}`
		if status, text := r.ask(one, http.MethodPut, "service/register", tooLong); status != http.StatusBadRequest {
			t.Errorf("tags above the limit get %d %s", status, text)
		}
	})
}

func TestAddressIsResolved(t *testing.T) {
	for _, tt := range []struct {
		from, address, want string
		isLogged            bool
	}{
		{"[fd00::7]:1", "[fd00::7]", "[fd00::7]:80", false},
		{other, "allowed.test", "10.1.0.5:80", false},
		{other, "own.test", "10.0.0.8:80", false},
		{other, "localhost", "10.0.0.8:80", false},
		{other, "foreign.test", "10.0.0.8:80", true},
		{other, "unknown.test", "10.0.0.8:80", true},
	} {
		withFixture(t, func(r *fixture) {
			r.put(tt.from, "service/register", `{"Name":"web","Port":80,"Address":"`+tt.address+`"}`)
			r.serves(tt.want, 1)
			if strings.Contains(r.log.String(), "name="+tt.address) != tt.isLogged {
				t.Errorf("%s: the log is %s", tt.address, r.log.String())
			}
		})
	}
	withFixture(t, func(r *fixture) {
		if status, _ := r.ask(other, http.MethodPut, "service/register", `{"Name":"web","Port":80,"Address":"[fd00::7]"}`); status != http.StatusForbidden {
			t.Errorf("another machine's IPv6 address gets status %d", status)
		}
	})
}

func TestFiltersAndUnknownRoutesAreRejected(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","Port":80}`)
		for _, path := range []string{"services?filter=Service%3D%3Dx", "checks?filter=x", "services?filter=a;b", "members"} {
			if status, text := r.ask(one, http.MethodGet, path, ""); status != http.StatusBadRequest {
				t.Errorf("%s: %d %s", path, status, text)
			}
		}
	})
}

func TestRejectionIsRecordedUntilTheSenderSucceeds(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.ask(one, http.MethodPut, "service/register", `{"Check":{"TTL":"soon"},"Name":"web","Port":80}`)
		rejected, _ := r.opts.Incidents.List()
		if len(rejected) != 1 || rejected[0].Service != "web" || rejected[0].Sender.String() != "10.0.0.7" ||
			!strings.Contains(rejected[0].Reason, "soon") {
			t.Errorf("the rejections are %+v", rejected)
		}
		r.put(one, "service/register", `{"Name":"web","Port":80}`)
		if rejected, _ := r.opts.Incidents.List(); len(rejected) != 0 {
			t.Errorf("after a success, the rejections are %+v", rejected)
		}
	})
}

func TestOnlyReplacingAnotherRunningServiceIsRecorded(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"old","Port":80}`)
		r.dead.Store(true)
		r.put(one, "service/register", `{"Name":"web","ID":"web-1","Port":80}`)
		r.dead.Store(false)
		r.put(one, "service/register", `{"Name":"web","ID":"web-2","Port":80}`)
		r.put(one, "service/register", `{"Name":"admin","Port":80}`)
		if _, got := r.opts.Incidents.List(); len(got) != 1 || got[0].Service != "web" || got[0].Replacement != "admin" {
			t.Errorf("the replaced services are %+v", got)
		}
	})
}

func TestSecretsAreNeitherShownNorLogged(t *testing.T) {
	withFixture(t, func(r *fixture) {
		var shown []string
		for _, fields := range []string{
			`"HTTP":"http://user:hunter2@a:bad/"`,
			`"HTTP":"ftp://user:hunter2@a/"`,
			`"HTTP":"http://a/","Header":{"Key":"hunter2"}`,
			`"HTTP":"http://a/","Header":{"Key":["hunter2\n"]}`,
			`"HTTP":"http://user:hunter2@a/?key=hunter2","Header":{"Key":["hunter2"]},"Token":"hunter2"`,
		} {
			_, text := r.ask(one, http.MethodPut, "service/register", `{"Name":"web","Port":80,"Check":{"Interval":"1s",`+fields+`}}`)
			shown = append(shown, text)
		}
		r.serves(webAddr, 1)
		for _, path := range []string{"checks", "services", "service/web", "health/service/id/web"} {
			_, text := r.ask(one, http.MethodGet, path, "")
			shown = append(shown, text)
		}
		if all := fmt.Sprint(shown, r.log.String(), r.only()); strings.Contains(all, "hunter2") {
			t.Errorf("the secret appears in %s", all)
		}
	})
}
