package consulapi

import (
	"net/http"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

const ttlService = `{"Name":"web","Port":80,"Check":{"TTL":"10s"}}`

// startTTLServices registers web, which then hangs, and a neighbour on the given machine.
func (r *fixture) startTTLServices(neighbour string) {
	r.Helper()
	r.put(one, "service/register", ttlService)
	r.put(one, "check/pass/service:web", "")
	r.put(neighbour, "service/register", `{"Name":"neighbour","Port":81,"Check":{"TTL":"1h"}}`)
}

// passNeighbour renews the neighbour's check once per second.
func (r *fixture) passNeighbour(from string, seconds int) {
	r.Helper()
	for range seconds {
		sleep(time.Second)
		r.put(from, "check/pass/service:neighbour", "")
	}
}

func TestExpiredTTLRemovesTheEndpointUntilItsNextPass(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.startTTLServices(one)
		r.passNeighbour(one, 9)
		r.serves(webAddr, 1)
		r.passNeighbour(one, 2)
		r.servesNone()
		r.wantStatus(webCheck, critical)
		r.put(one, "check/pass/service:web", "")
		r.serves(webAddr, 1)
	})
}

func TestTTLDoesNotExpireWithoutEvidence(t *testing.T) {
	for name, wait := range map[string]func(r *fixture){
		"only another machine sends updates": func(r *fixture) {
			r.put(other, "service/register", `{"Name":"neighbour","Port":81,"Check":{"TTL":"1h"}}`)
			r.passNeighbour(other, 60)
		},
		"the machine has just come back": func(r *fixture) {
			r.passNeighbour(one, 5)
			sleep(time.Minute)
			r.passNeighbour(one, 9)
		},
		"the machine was cut off for most of the TTL": func(r *fixture) {
			r.passNeighbour(one, 3)
			sleep(7 * time.Second)
			r.passNeighbour(one, 5)
		},
		"this server was paused": func(r *fixture) {
			r.paused.Store(true)
			r.passNeighbour(one, 60)
		},
		"the updates go to another server": func(r *fixture) {
			reg, _, _ := r.store.Find("10.0.0.7 service web")
			reg.Stamp.Server, reg.Stamp.Wall = uuid.UUID{2}, reg.Stamp.Wall+1000
			if _, err := r.store.Merge([]regstore.Registration{reg}); err != nil {
				r.Fatal(err)
			}
			r.store.SetLiveServers(map[uuid.UUID]bool{{2}: true})
			r.passNeighbour(one, 60)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(r *fixture) {
				r.startTTLServices(one)
				wait(r)
				r.serves(webAddr, 1)
			})
		})
	}
}

func TestExpiredTTLIsCriticalAfterRegisteringAgain(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.startTTLServices(other)
		sleep(9 * time.Second)
		r.put(one, "service/register", ttlService)
		r.serves(webAddr, 1)
		sleep(11 * time.Second)
		r.put(one, "service/register", ttlService)
		r.servesNone()
	})
}

func TestPassWaitsForARegistrationFromAnotherServer(t *testing.T) {
	var sent []regstore.Registration
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", ttlService)
		sent = r.store.List("")
	})
	withFixture(t, func(r *fixture) {
		r.turn.Store(&healthcheck.Turn{Count: 2})
		if status, _ := r.ask(one, http.MethodPut, "check/pass/unknown", ""); status != http.StatusNotFound {
			t.Errorf("an unknown check gets status %d", status)
		}
		time.AfterFunc(2*time.Second, func() { _, _ = r.store.Merge(sent) })
		r.put(one, "check/pass/service:web", "")
		r.serves(webAddr, 1)
	})
}
