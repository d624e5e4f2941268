package api

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/limit/connlimit"
)

// joiningPeers simulates another EDS server that joins while a registration request is held open.
type joiningPeers struct {
	fakePeers
	joined atomic.Bool
}

func (j *joiningPeers) APIs() []string {
	if j.joined.Load() {
		return j.fakePeers.APIs()
	}
	return nil
}

func TestNewEDSServersAreAnnouncedToLongPollingApplications(t *testing.T) {
	r, others := newRig(t), new(joiningPeers)
	r.opts.Peers = others
	r.mustRegister(registerPath, `{}`)
	synctest.Test(t, func(t *testing.T) {
		r.opts.Lifecycle = lifecycle.New(lifecycle.Options{Store: r.registry.registered, ServiceAcks: r.discovery.ServiceAcks, CheckNow: func(probe.Key) {}, HeldSlots: connlimit.New(1, 1)})
		r.opts.RegistrationService.Tracker = r.opts.Lifecycle
		ctx, stop := context.WithTimeout(t.Context(), 4*heartbeatInterval+time.Second)
		defer stop()
		time.AfterFunc(2*heartbeatInterval+time.Second, func() { others.joined.Store(true) })
		w := deadlineRecorder{httptest.NewRecorder()}
		req := httptest.NewRequestWithContext(ctx, http.MethodPut, registerPath+"?hold=true", http.NoBody)
		req.RemoteAddr = "127.0.0.1:5000"
		New(r.opts).ServeHTTP(w, req)
		lines := strings.Fields(w.Body.String()) // This skips the blank heartbeat lines.
		if len(lines) != 2 || strings.Contains(lines[0], "10.0.0.2:8080") || !strings.Contains(lines[1], "10.0.0.2:8080") {
			t.Errorf("the response has the lines %q, want two, with the new server only in the second", lines)
		}
	})
}

func TestShutdownTellsLongPollingApplicationsToRegisterAgainInOneSecond(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.opts.Lifecycle.Close() // An EDS server does this when it shuts down.
	held := r.must(http.StatusOK, http.MethodPut, "/register/shop/127.0.0.1:9000?hold=true", "")
	var answer client.Registration
	if err := json.Unmarshal([]byte(held.body), &answer); err != nil {
		t.Fatalf("%s: %v", held.body, err)
	}
	if answer.Again != 1 || answer.Expires < 10 {
		t.Errorf("the response is %s, want a renewal in 1s and a TTL of at least 10s", held.body)
	}
	if here := strings.TrimPrefix(r.url, "http://"); strings.Join(answer.Servers, " ") != here+" 10.0.0.2:8080" {
		t.Errorf("the servers are %q, want this server (%s) and then its peer", answer.Servers, here)
	}
}

func TestRegistrationFallsBackToPeriodicRenewalIfNoLongPollSlotIsFree(t *testing.T) {
	r := newRig(t)
	release, ok := r.opts.Lifecycle.Hold(netip.MustParseAddr("127.0.0.1"), probe.Key{}) // This takes the address's only slot.
	if !ok {
		t.Fatal("there is no free slot")
	}
	defer release()
	if v := r.mustRegister(registerPath+"?hold=true", `{}`); !v.Served || v.Again < 10 {
		t.Errorf("the response is %+v, want a served endpoint and a renewal interval of at least 10s", v)
	}
}

// A machine that has lost its power closes no connection.
func TestRegistrationExpiresDuringALongPollIfTheMachineIsUnreachable(t *testing.T) {
	r, db := newRig(t), databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		store, err := regstore.New(regstore.Options{Self: uuid.UUID{1}, DB: db, ListEndedFor: time.Hour, Logger: r.opts.Logger})
		if err != nil {
			t.Fatal(err)
		}
		cut := time.Now().Add(5 * time.Minute)
		back := cut.Add(2 * time.Minute)
		r.opts.Registrations, r.opts.SinceLastTCPAck = store, func(*http.Request) time.Duration {
			if time.Now().After(back) {
				return 0
			}
			return max(0, time.Since(cut))
		}
		r.opts.Lifecycle = lifecycle.New(lifecycle.Options{Store: store, ServiceAcks: r.discovery.ServiceAcks, CheckNow: func(probe.Key) {}, HeldSlots: connlimit.New(1, 1)})
		r.opts.RegistrationService.Store, r.opts.RegistrationService.Tracker = store, r.opts.Lifecycle
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		req := httptest.NewRequestWithContext(ctx, http.MethodPut, registerPath+"?hold=true", strings.NewReader(`{"health":"none"}`))
		req.RemoteAddr = "127.0.0.1:5000"
		running.Go(func() { store.Run(ctx) })
		running.Go(func() { New(r.opts).ServeHTTP(deadlineRecorder{httptest.NewRecorder()}, req) })
		for _, tt := range []struct {
			at   time.Time
			want fleet.Liveness
		}{{cut, fleet.Alive}, {cut.Add(75 * time.Second), fleet.Dead}, {back.Add(2 * heartbeatInterval), fleet.Alive}} {
			if time.Sleep(time.Until(tt.at)); store.Members()[0].Liveness != tt.want {
				t.Errorf("%s after the machine became unreachable, the member is not %s", tt.at.Sub(cut), tt.want)
			}
		}
	})
}

// The end of a request that could not be held open does not show that its instance has exited.
func TestOldInstanceCannotDeregisterItsReplacementEvenIfLongPollingIsUnavailable(t *testing.T) {
	r := newRig(t)
	release, ok := r.opts.Lifecycle.Hold(netip.MustParseAddr("127.0.0.1"), probe.Key{})
	if !ok {
		t.Fatal("there is no free slot")
	}
	defer release()
	r.mustRegister(registerPath+"?hold=true", `{"instance":"old"}`)
	r.mustRegister(registerPath+"?hold=true", `{"instance":"new"}`)
	r.must(http.StatusNoContent, http.MethodDelete, registerPath, `{"instance":"old"}`)
	if health := r.registry.registered.Members()[0].Endpoint.Health; health != fleet.Healthy {
		t.Errorf("after the old instance has deregistered, the endpoint is %s, want healthy", health)
	}
}

func TestDeregistrationWarnsIfTheOwnerOfTheAddressMayHaveExited(t *testing.T) {
	for _, tt := range []struct {
		silence     time.Duration
		elsewhere   regstore.Sighting
		wantWarning bool
	}{
		{time.Second, regstore.Sighting{}, false},
		{time.Minute, regstore.Sighting{}, true},
		{time.Minute, regstore.Sighting{Live: []regstore.LiveInstance{{Instance: "new"}}}, false},
	} {
		r, db := newRig(t), databasetest.New(t)
		synctest.Test(t, func(t *testing.T) {
			store, err := regstore.New(regstore.Options{Self: uuid.UUID{1}, DB: db, ListEndedFor: time.Hour, Logger: r.opts.Logger})
			if err != nil {
				t.Fatal(err)
			}
			r.opts.Registrations = store
			r.opts.Lifecycle = lifecycle.New(lifecycle.Options{
				Store:         store,
				FindInstances: func(context.Context, netip.AddrPort) regstore.Sighting { return tt.elsewhere },
			})
			addr := netip.MustParseAddrPort("127.0.0.1:9000")
			for _, instance := range []string{"old", "new"} {
				member := fleet.Member{Service: "shop", Endpoint: fleet.Endpoint{Addr: addr, Weight: 1}, Probe: fleet.Probe{Kind: fleet.ProbeNone}}
				req := regstore.Request{Member: member, By: fleet.Registered{By: "127.0.0.1"}, Instance: instance}
				if _, _, err := store.Put(req); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(tt.silence)

			w := httptest.NewRecorder()
			req := httptest.NewRequest(http.MethodDelete, registerPath+"?wait=acked", strings.NewReader(`{"instance":"old"}`))
			req.RemoteAddr = "127.0.0.1:5000"
			New(r.opts).ServeHTTP(w, req)
			hasWarning := strings.Contains(w.Body.String(), "the endpoint was not drained")
			if w.Code != http.StatusOK || hasWarning != tt.wantWarning {
				t.Errorf("with %+v, the response is %d %s", tt, w.Code, w.Body)
			}
		})
	}
}
