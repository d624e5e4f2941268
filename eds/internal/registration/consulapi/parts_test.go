package consulapi

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
)

const withTTL = `{"Name":"web","Port":80,"Tags":["v1"],"Check":{"TTL":"10s","Status":"passing"}}`

// withPartition runs a test with two servers that both have a service, and calls heal to let them exchange their
// records. In between, neither learns what the other was told.
func withPartition(t *testing.T, definition string, f func(a, b *fixture, heal func())) {
	t.Helper()
	withFixtures(t, 2, func(servers []*fixture) {
		a, b := servers[0], servers[1]
		heal := func() {
			t.Helper()
			for range 3 {
				for i, from := range servers {
					if _, err := servers[1-i].store.Merge(slices.Collect(from.store.Records(func(byte) bool { return true }))); err != nil {
						a.Fatal(err)
					}
				}
			}
			if sleep(time.Second); a.store.Digest() != b.store.Digest() {
				a.Error("the servers disagree")
			}
		}
		a.put(one, "service/register", definition)
		heal()
		f(a, b, heal)
	})
}

// expire lets the TTL run out, while the server keeps hearing from the machine.
func (r *fixture) expire() {
	r.Helper()
	for range 12 {
		sleep(time.Second)
		r.expireTTLs(r.opts.LocalAddr, time.Now())
	}
	r.wantStatus(webCheck, critical)
}

func TestExpiryAtAServerThatMissedAPassDoesNotFailTheCheck(t *testing.T) {
	withPartition(t, withTTL, func(a, b *fixture, heal func()) {
		b.put(one, "check/pass/"+webCheck, "")
		for range 12 {
			sleep(time.Second)
			b.put(one, "check/pass/"+webCheck, "")
			a.expireTTLs(a.opts.LocalAddr, time.Now())
		}
		a.wantStatus(webCheck, critical)
		heal()
		a.wantStatus(webCheck, passing)
		b.serves(webAddr, 1)
	})
}

func TestExpiryAfterTheLastPassFailsTheCheckEverywhere(t *testing.T) {
	withPartition(t, withTTL, func(a, b *fixture, heal func()) {
		a.put(one, "check/pass/"+webCheck, "")
		a.expire()
		b.put(one, "service/maintenance/web?enable=false", "")
		heal()
		b.wantStatus(webCheck, critical)
	})
}

func TestServerThatMissedAPassCannotReapTheService(t *testing.T) {
	withPartition(t, withTTL, func(a, b *fixture, heal func()) {
		b.put(one, "check/pass/"+webCheck, "")
		a.expire()
		a.store.Observe(probe.KeyOf(a.only()), regstore.AnyRevision, regstore.Evicted)
		heal()
		a.serves(webAddr, 1)
	})
}

func TestCheckUpdateAtAStaleServerKeepsOtherChanges(t *testing.T) {
	withPartition(t, withTTL, func(a, b *fixture, heal func()) {
		a.put(one, "service/register", `{"Name":"web","Port":80,"Tags":["v2"],"Check":{"TTL":"10s"}}`)
		a.put(one, "check/register", `{"Name":"disk","ServiceID":"web","TTL":"1h","Status":"warning"}`)
		a.put(one, "service/maintenance/web?enable=true", "")
		sleep(time.Second)
		b.put(one, "check/warn/"+webCheck, "")
		heal()
		for _, r := range []*fixture{a, b} {
			r.wantStatus(webCheck, warning)
			r.wantStatus("disk", warning)
			r.servesNone()
			if _, rec, _ := r.activeRecord(probe.KeyOf(r.only())); rec.Maintenance == nil || !slices.Equal(rec.Service.Tags, []string{"v2"}) {
				r.Errorf("the record is %+v", rec)
			}
		}
	})
}

func TestRequestThatChangesNothingWinsAgainstAMissedOne(t *testing.T) {
	withPartition(t, withTTL, func(a, b *fixture, heal func()) {
		b.put(one, "service/maintenance/web?enable=true", "")
		b.put(one, "check/fail/"+webCheck, "")
		sleep(time.Second)
		a.put(one, "service/maintenance/web?enable=false", "")
		a.put(one, "check/pass/"+webCheck, "")
		heal()
		b.serves(webAddr, 1)
	})
}

func TestResultOfAnHTTPCheckSurvivesARequestAtAnotherServer(t *testing.T) {
	withPartition(t, withHTTPCheck(""), func(a, b *fixture, heal func()) {
		a.apps.set(webAddr, http.StatusServiceUnavailable)
		sleep(5 * time.Second)
		a.cutOff.Store(true) // Neither server can find the result again.
		b.cutOff.Store(true)
		b.put(one, "service/maintenance/web?enable=true", "")
		heal()
		b.wantStatus(webCheck, critical)
	})
}

// The stale server misses both the deregistration and the new registration. It first meets the server that knows only
// of the deregistration.
func TestRequestAtAServerThatMissedAReregistrationIsKept(t *testing.T) {
	withFixtures(t, 3, func(servers []*fixture) {
		stale, deleted, current := servers[0], servers[1], servers[2]
		exchange := func(a, b *fixture) {
			for _, pair := range [][2]*fixture{{a, b}, {b, a}, {a, b}} {
				if _, err := pair[1].store.Merge(slices.Collect(pair[0].store.Records(func(byte) bool { return true }))); err != nil {
					a.Fatal(err)
				}
			}
			sleep(time.Second)
		}
		stale.put(one, "service/register", withTTL)
		exchange(stale, deleted)
		exchange(stale, current)
		addr := deleted.only().Endpoint.Addr
		if _, _, err := deleted.store.End(regstore.Deregistration{Service: "web", Addr: addr}); err != nil {
			deleted.Fatal(err)
		}
		exchange(deleted, current)
		current.put(one, "service/register", withTTL)
		sleep(time.Second)
		stale.put(one, "check/warn/"+webCheck, "")
		exchange(stale, deleted)
		exchange(deleted, current)
		current.wantStatus(webCheck, warning)
	})
}
