package consulapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/limit/connlimit"
)

const (
	one   = "10.0.0.7:1000" // two machines
	other = "10.0.0.8:1000"
)

// fixture is an Agent over a real Store, for which a registry decides at each request.
type fixture struct {
	*testing.T
	*Agent
	store *regstore.Store
	disk  database.Transactor
	dead  atomic.Bool // all ports refuse
	noted []override.AuditEvent

	apps     applications
	cutOff   atomic.Bool // Connections to all endpoints time out.
	reopened atomic.Bool // The ports accept connections, although the prober still finds them dead.
	paused   atomic.Bool
	log      syncBuffer
}

// withFixture runs a test in virtual time with an Agent that runs.
func withFixture(t *testing.T, f func(r *fixture)) {
	t.Helper()
	withFixtures(t, 1, func(servers []*fixture) { f(servers[0]) })
}

// withFixtures is like withFixture for n EDS servers, which replicate nothing by themselves.
func withFixtures(t *testing.T, n int, f func(servers []*fixture)) {
	t.Helper()
	var dbs []database.Transactor
	for range n {
		dbs = append(dbs, databasetest.New(t))
	}
	synctest.Test(t, func(t *testing.T) {
		var members []*fleet.Member
		for i := range dbs {
			members = append(members, &fleet.Member{ID: uuid.UUID{byte(i + 1)}, Role: fleet.RoleEDS, Liveness: fleet.Alive})
		}
		var servers []*fixture
		for i, db := range dbs {
			servers = append(servers, startFixture(t, members[i].ID, db, members...))
		}
		f(servers)
	})
}

func startFixture(t *testing.T, self uuid.UUID, db database.Transactor, members ...*fleet.Member) *fixture {
	store, err := regstore.New(regstore.Options{Self: self, DB: db, Combine: Combine, Maintenance: MaintenanceOf, ListEndedFor: time.Hour, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	r := &fixture{T: t, store: store, disk: db}
	follower := lifecycle.New(lifecycle.Options{
		Store: store, ServiceAcks: func(string) ledger.ServiceAcks { return ledger.ServiceAcks{} }, CheckNow: func(probe.Key) {}, HeldSlots: connlimit.New(1, 1),
		Audit: func(d override.AuditEvent) error { r.noted = append(r.noted, d); return nil }, Logger: slog.New(slog.DiscardHandler),
	})
	refuses := func(service string, by fleet.Registered) string {
		if service == "keyed" && !by.Named {
			return "it has a key"
		}
		return ""
	}
	service := &registration.Service{Store: store, Tracker: follower}
	logger := slog.New(slog.NewTextHandler(&r.log, nil))
	r.Agent = New(Options{
		Roster:              roster.New(roster.Options{Self: self, Members: func() []*fleet.Member { return members }}),
		RegistrationService: service, Self: self, Snapshot: r.decide, Store: store, Tracker: follower, DenyReason: refuses, LocalAddr: netip.MustParseAddr("10.0.0.7"), Allow: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")},
		Dial: r.dial, LookupHost: lookUpTestHost, KnowledgeSince: r.knowledgeSince,
		Evidence:  func(k probe.Key) probe.Evidence { return r.evidence()[k] },
		Incidents: registration.NewIncidents(logger), Logger: logger,
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	for _, run := range []func(context.Context){store.Run, follower.Run, r.Agent.Run} {
		running.Go(func() { run(ctx) })
	}
	running.Go(func() { // the registry
		for {
			select {
			case <-store.Changed():
				snap := r.decide()
				follower.Update(snap)
				r.Update(snap)
			case <-ctx.Done():
				return
			}
		}
	})
	return r
}

// evidence returns what the prober would find.
func (r *fixture) evidence() map[probe.Key]probe.Evidence {
	evidence, verdict := make(map[probe.Key]probe.Evidence), probe.Good
	if r.dead.Load() {
		verdict = probe.Dead
	}
	if r.cutOff.Load() {
		verdict = probe.Silent
	}
	for _, m := range r.store.Members() {
		evidence[probe.KeyOf(m)] = probe.Evidence{Verdict: verdict, Probed: true, Since: m.Since}
	}
	return evidence
}

// decide returns the Snapshot that a new registry makes of the registrations.
func (r *fixture) decide() *registry.Snapshot {
	members, revision := r.store.MembersAndRevision()
	snap, _ := registry.New(registry.Options{}).Decide(registry.Input{Now: time.Now(), Settled: true, Members: members, RegistrationRevision: revision, Evidence: r.evidence()})
	return snap
}

// ask sends a request as a program on a machine.
func (r *fixture) ask(from, method, path, body string) (status int, text string) {
	req := httptest.NewRequestWithContext(r.Context(), method, "http://localhost/v1/agent/"+path, strings.NewReader(body))
	req.RemoteAddr = from
	w := httptest.NewRecorder()
	r.ServeHTTP(w, req)
	synctest.Wait() // The checks that the request has started have their first results.
	return w.Code, strings.TrimSpace(w.Body.String())
}

// put sends a request that is to succeed.
func (r *fixture) put(from, path, body string) {
	r.Helper()
	if status, text := r.ask(from, http.MethodPut, path, body); status != http.StatusOK || text != "" {
		r.Errorf("%s %s: %d %s", path, body, status, text)
	}
}

// only returns the endpoint that is registered; nil: there is none.
func (r *fixture) only() *fleet.Member {
	r.Helper()
	all := slices.DeleteFunc(slices.Clone(r.store.Members()), func(m *fleet.Member) bool { return m.Endpoint.Health == fleet.Draining })
	if len(all) > 1 {
		r.Fatalf("%d endpoints", len(all))
	}
	if len(all) == 0 {
		return nil
	}
	return all[0]
}

func (r *fixture) serves(address string, weight uint32) {
	r.Helper()
	s, _ := r.decide().Find("web")
	if served := s.Served(); len(served) != 1 || served[0].Addr.String() != address || served[0].Weight != weight {
		r.Errorf("served are %+v, want %s with weight %d", served, address, weight)
	}
}

func (r *fixture) servesNone() {
	r.Helper()
	if s, _ := r.decide().Find("web"); len(s.Served()) > 0 {
		r.Errorf("served are %+v", s.Served())
	}
}

func TestWhatAProgramReportsDecidesWhetherItServes(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","ID":"web-1","Port":80,"Weights":{"Passing":10,"Warning":2},"Checks":[{"TTL":"10s"},{"TTL":"20s"}]}`)
		r.servesNone() // it has not said yet that it can
		r.put(one, "check/pass/service:web-1:1", "")
		r.servesNone()
		r.put(one, "check/update/service:web-1:2", `{"Status":"passing"}`)
		r.serves("10.0.0.7:80", 10)
		r.put(one, "check/warn/service:web-1:2?note=busy", "")
		r.serves("10.0.0.7:80", 2)
		r.put(one, "check/fail/service:web-1:1", "")
		r.servesNone()
		r.put(one, "service/register", `{"Name":"web","ID":"web-1","Port":80,"Checks":[{"TTL":"10s","Status":"passing"},{"TTL":"20s"}]}`)
		r.servesNone() // to register again says nothing new of its health
		r.put(one, "check/pass/service:web-1:1", "")
		r.put(one, "service/maintenance/web-1?enable=true", "")
		r.servesNone()
		r.put(one, "service/maintenance/web-1?enable=false", "")
		r.serves("10.0.0.7:80", 1)
	})
}

func TestSilentProgramIsServedForAsLongAsItAnswers(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","Port":80,"Check":{"TTL":"10s","Status":"passing"}}`)
		time.Sleep(9 * time.Second)
		if m := r.only(); m.Liveness != fleet.Alive {
			t.Errorf("it is late before its time: %+v", m)
		}
		time.Sleep(time.Hour)
		if m := r.only(); m.Liveness != fleet.Dead {
			t.Errorf("it is not late: %+v", m)
		}
		r.serves("10.0.0.7:80", 1)
		r.put(one, "check/pass/service:web", "")
		if m := r.only(); m.Liveness != fleet.Alive {
			t.Errorf("it is late after another report: %+v", m)
		}
	})
}

// Its program does not come again.
func TestServiceWithoutATTLComesBackAfterAnOutage(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","Port":80,"Check":{"HTTP":"http://elsewhere.test:80/ok?a=b","Interval":"10s"}}`)
		if got := r.apps.lastRequest(); got != "10.0.0.7:80 /ok?a=b" {
			t.Errorf("the check requests %s", got)
		}
		id := r.only().ID
		r.store.Observe(probe.Key{ID: id, Addr: r.only().Endpoint.Addr}, regstore.AnyRevision, regstore.PortRefused)
		time.Sleep(24 * time.Hour)
		r.serves("10.0.0.7:80", 1)
		if r.only().ID != id {
			t.Error("it is another process")
		}
	})
}

func TestServiceThatStaysOutOfServiceIsDeregistered(t *testing.T) {
	for check, after := range map[string]time.Duration{
		`,"DeregisterCriticalServiceAfter":"5m"`: 5 * time.Minute, `,"deregister_critical_service_after":"1s"`: time.Minute, "": 72 * time.Hour,
	} {
		withFixture(t, func(r *fixture) {
			r.put(one, "service/register", `{"Name":"web","Port":80,"Check":{"TCP":"localhost:80","Interval":"10s"`+check+`}}`)
			r.dead.Store(true)
			time.Sleep(after - 15*time.Second)
			if r.only() == nil {
				t.Errorf("%s: it is gone before its time", check)
			}
			time.Sleep(time.Minute)
			if r.only() != nil {
				t.Errorf("%s: it is still there", check)
			}
		})
	}
}

// Its program died long before, so that its port may be of another one.
func TestServiceThatWentSilentAfterARefusalIsDeregistered(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","Port":80,"Check":{"TTL":"10s","Status":"passing","DeregisterCriticalServiceAfter":"1m"}}`)
		r.dead.Store(true)
		r.store.Observe(probe.KeyOf(r.only()), regstore.AnyRevision, regstore.PortRefused)
		time.Sleep(30 * time.Second)
		if _, text := r.ask(one, http.MethodGet, "services", ""); !strings.Contains(text, `"web"`) {
			t.Errorf("it is gone before its time: %s", text)
		}
		time.Sleep(2 * time.Minute)
		if _, text := r.ask(one, http.MethodGet, "services", ""); text != "{}" {
			t.Errorf("it is still there: %s", text)
		}
	})
}

func TestChecksStayWhenAServiceIsRegisteredAgain(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","Port":80,"Check":{"HTTP":"http://a:80/old","Interval":"10s"}}`)
		r.put(one, "check/register", `{"Name":"alive","ServiceID":"web","TTL":"10s","Status":"passing"}`)
		r.put(one, "service/register", `{"Name":"web","Port":80,"Check":{"CheckID":"page","HTTP":"http://a:80/new","Interval":"10s"}}`)
		if path := r.apps.lastRequest(); path != "10.0.0.7:80 /new" {
			t.Errorf("the check requests %s", path)
		}
		r.put(one, "check/fail/alive", "")
		r.servesNone()
		r.put(one, "service/register?replace-existing-checks=true", `{"Name":"web","Port":80}`)
		r.serves("10.0.0.7:80", 1)
	})
}

func TestMaintenanceIsNoReasonToDeregister(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","Port":80,"Check":{"TCP":"localhost:80","Interval":"10s","DeregisterCriticalServiceAfter":"1m"}}`)
		r.put(one, "service/maintenance/web?enable=true", "")
		time.Sleep(time.Hour)
		r.put(one, "service/maintenance/web?enable=false", "")
		r.serves("10.0.0.7:80", 1)
	})
}

func TestIDsAreThoseOfAMachine(t *testing.T) {
	withFixture(t, func(r *fixture) {
		for _, from := range []string{one, other} {
			r.put(from, "service/register", `{"Name":"web","ID":"web-80","Port":80}`)
		}
		r.put(other, "service/deregister/web-80", "")
		if status, _ := r.ask(other, http.MethodGet, "service/web-80", ""); status != http.StatusNotFound {
			t.Errorf("after its end: %d", status)
		}
		r.serves("10.0.0.7:80", 1)
		const shown = `{"web-80":{"ID":"web-80","Service":"web","Tags":[],"Meta":{},"Port":80,"Address":"","Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false}}`
		if _, text := r.ask("127.0.0.1:5", http.MethodGet, "services", ""); text != shown { // over loopback: it is on this machine, too
			t.Errorf("the services of a machine are %s, want %s", text, shown)
		}
		r.put(one, "service/register", `{"Name":"web","ID":"web-80","Port":81}`) // it was started again
		r.serves("10.0.0.7:81", 1)
		if id := r.Describe(endpointOf(r.decide(), "web", probe.KeyOf(r.only()))).ID; id != "web-80" {
			t.Errorf("its id is %q", id)
		}
	})
}

// Each request is about an id, or an address, that has a service in use.
func TestRefusedRegistrationChangesNothing(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","ID":"web-1","Port":80,"Check":{"CheckID":"page","HTTP":"http://a:80/","Interval":"10s"}}`)
		r.put(one, "check/register", `{"Name":"alive","ServiceID":"web-1","TTL":"10s","Status":"passing"}`)
		r.put(other, "service/register", `{"Name":"shop","Address":"10.1.0.1","Port":81}`)
		_, before := r.ask(one, http.MethodGet, "checks", "")
		for body, status := range map[string]int{
			`{"Name":"web","ID":"web-1","Port":81,"Check":{"HTTP":"http://a:81/"}}`:                                                             400,
			`{"Name":"web","ID":"web-1","Port":81,"Checks":[{"HTTP":"http://a:81/1","Interval":"1s"},{"HTTP":"ftp://a:81/2","Interval":"1s"}]}`: 400,
			`{"Name":"a/b","ID":"web-1","Port":81}`:                                                  400,
			`{"Name":"web","ID":"web-1","Port":81,"Meta":{"a":"` + strings.Repeat("x", 9000) + `"}}`: 400,
			`{"Name":"web","ID":"web-1","Port":81,"Address":"10.0.0.9"}`:                             403,
			`{"Name":"web","ID":"web-1","Port":81,"Address":"10.1.0.1"}`:                             403,
			`{"Name":"keyed","ID":"web-1","Port":81}`:                                                403,
			`{"Name":"keyed","ID":"web-1","Port":80}`:                                                403,
			`{"Name":"keyed","Port":80}`:                                                             403,
		} {
			if got, text := r.ask(one, http.MethodPut, "service/register", body); got != status {
				t.Errorf("%.100s: %d %s, want %d", body, got, text, status)
			}
			r.serves("10.0.0.7:80", 1)
			if _, after := r.ask(one, http.MethodGet, "checks", ""); after != before {
				t.Errorf("after %.100s the checks are %s, and were %s", body, after, before)
			}
		}
	})
}

func TestALoopbackAddressIsThatOfTheProgramsMachine(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(other, "service/register", `{"Name":"web","Address":"127.0.0.1","Port":80,"Check":{"TCP":"localhost:80","Interval":"10s"}}`)
		r.serves("10.0.0.8:80", 1)
		r.dead.Store(true)
		if _, text := r.ask(other, http.MethodGet, "checks", ""); !strings.Contains(text, "must listen on 10.0.0.8:80, not only on 127.0.0.1") {
			t.Errorf("its port refuses, and the checks are %s", text)
		}
	})
}

func TestDefinitionIsTheSameHoweverItsFileIsSaved(t *testing.T) {
	textfiletest.Check(t, "{\"Name\":\"web\",\n\"Meta\":{\"raum\":\"büro\"},\"Check\":{\"TTL\":\"10s\"}}\n", func(file string) (d serviceDefinition, err error) {
		err = readBody(httptest.NewRequest(http.MethodPut, "/v1/agent/service/register", strings.NewReader(file)), &d)
		return d, err
	})
}

func TestTagsAndMetaDataAreTags(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"name":"web","port":80,"tags":["v1","a=b","a=c","az=eu-a","canary"],"meta":{"long":"`+strings.Repeat("x", 200)+`","text":"`+strings.Repeat("y", 200)+`","more":"`+strings.Repeat("z", 200)+`"}}`)
		e := r.only().Endpoint
		if e.Locality.Zone != "eu-a" || !e.Canary || len(e.Tags) != 6 || e.Tags["a"] != "b" || e.Tags["a=c"] != "" || len(e.Tags["more"]) != 200 {
			t.Errorf("the endpoint is %+v", e)
		}
	})
}

func TestARegistrationBelongsToItsToken(t *testing.T) {
	withFixture(t, func(r *fixture) {
		as := func(id auth.Identity, path, body string) int {
			req := httptest.NewRequestWithContext(auth.WithIdentity(r.Context(), id), http.MethodPut, "http://localhost/v1/agent/"+path, strings.NewReader(body))
			req.RemoteAddr = one
			w := httptest.NewRecorder()
			r.ServeHTTP(w, req)
			return w.Code
		}
		alice, bob := auth.Identity{Name: "alice", Role: auth.Registrar, Services: "web"}, auth.Identity{Name: "bob", Role: auth.Registrar}
		const web = `{"Name":"web","Port":80,"Check":{"TTL":"1m"}}`
		for _, tt := range []struct {
			id         auth.Identity
			path, body string
			want       int
		}{
			{alice, "service/register", `{"Name":"shop","Port":80}`, 403}, {alice, "service/register", web, 200}, {bob, "service/register", web, 403},
			{bob, "check/pass/service:web", "", 403}, {bob, "service/deregister/web", "", 403}, {alice, "check/pass/service:web", "", 200},
			{auth.Identity{Name: "olaf", Role: auth.Operator}, "service/maintenance/web?enable=true", "", 200}, {alice, "service/maintenance/web?enable=false", "", 200},
			{auth.Identity{Name: "olaf", Role: auth.Operator}, "service/deregister/web", "", 200},
		} {
			if got := as(tt.id, tt.path, tt.body); got != tt.want {
				t.Errorf("%s, %s: status %d, want %d", tt.id.Name, tt.path, got, tt.want)
			}
		}
		if want := (override.AuditEvent{Action: override.Deregistered, Service: "web", Host: "10.0.0.7:80", Actor: "olaf", Reason: "it was registered by alice, and renewed at 2000-01-01T00:00:00Z"}); !slices.Equal(r.noted, []override.AuditEvent{want}) {
			t.Errorf("in the audit is %+v, want %+v", r.noted, want)
		}
	})
}

func (r *fixture) knowledgeSince(time.Time) registry.Knowledge {
	knowledge := r.decide().Knowledge
	if r.paused.Load() {
		return knowledge.Interrupted()
	}
	return knowledge
}
