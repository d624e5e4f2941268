package upstream

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

// The first of two EDS servers is lost before the drain or as it begins. Its only Envoy has a request in flight, and
// reconnects to the second server after one second.
func TestDrainWaitsForRequestsInFlightAtALostServersEnvoy(t *testing.T) {
	for _, tt := range []struct {
		name     string
		before   time.Duration // Time from the loss to the start of the drain.
		ends     time.Duration // Time from the loss to the end of the request.
		answered bool          // The first server had reported that no request is in flight.
		alone    bool          // There is no second server.
		want     time.Duration // Time from the loss to the end of the drain.
	}{
		{name: "a long request", ends: 20 * time.Second, want: 20 * time.Second},
		{name: "the server was lost before", before: 3 * time.Second, ends: 20 * time.Second, want: 20 * time.Second},
		{name: "a short request", ends: 2 * time.Second, want: draintime.FastFailover},
		{name: "the server was lost long ago", before: draintime.FastFailover, want: draintime.FastFailover},
		{name: "the server had reported no requests", answered: true, want: draintime.FastFailover},
		{name: "no server is left", alone: true, ends: 20 * time.Second, want: draintime.FastFailover},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lost, other, l := uuid.New(), uuid.New(), newReceiptLedger()
				since := time.Now()
				members := []*fleet.Member{
					{ID: lost, Role: fleet.RoleEDS, Liveness: fleet.Dead, Since: since},
					{ID: other, Role: fleet.RoleEDS, Liveness: fleet.Alive, Since: since},
				}
				if tt.alone {
					members = members[:1]
				}
				answer := func(revision uint64) {
					state := fleet.ReceiptGone
					if in := time.Since(since); in >= time.Second && in < tt.ends {
						state = fleet.ReceiptPending
					}
					l.record(fleet.Receipt{Server: other, State: state, Revision: revision, Behind: "requests in flight"})
				}
				if tt.answered {
					l.record(fleet.Receipt{Server: lost, State: fleet.ReceiptGone, Revision: 2})
				}
				time.Sleep(tt.before)
				d := drainTracker{receiptLedger: l, began: time.Now(), revision: 2, announcedAt: time.Now()}
				d.reannounce = func() (uint64, error) { return d.revision + 1, nil }
				for answer(d.revision); len(d.refreshProgress(members).waitingFor) > 0; answer(d.revision) {
					time.Sleep(drainPollInterval)
				}
				if took := time.Since(since); took < tt.want || took > tt.want+2*drainPollInterval {
					t.Errorf("the drain finished %v after the loss, want %v", took, tt.want)
				}
			})
		})
	}
}

func TestDrainTimeoutBlamesEnvoysOnlyIfOneHasNotConfirmed(t *testing.T) {
	for behind, blamesEnvoy := range map[string]bool{"requests in flight": false, "envoy-7": true, "": true} {
		l, servers := newReceiptLedger(), []uuid.UUID{uuid.New(), uuid.New()}
		l.record(fleet.Receipt{Server: servers[0], State: fleet.ReceiptPending, Revision: 1, Behind: "requests in flight"})
		l.record(fleet.Receipt{Server: servers[1], State: fleet.ReceiptPending, Revision: 1, Behind: behind})
		o := options{isLibrary: true}
		err := o.drainTimeoutError(l.progress(servers, 1))
		if !errors.Is(err, ErrNotDrained) || strings.Contains(err.Error(), "not every Envoy") != blamesEnvoy ||
			strings.Contains(err.Error(), "WithDrainTimeout") == blamesEnvoy {
			t.Errorf("if the second server waits for %q, the error is %q", behind, err)
		}
	}
}

func TestDrainWaitsForAllConnectionsOnlyIfEveryServerWithClientsHasReleasedThem(t *testing.T) {
	released := fleet.Receipt{Clients: 1, Behind: draintime.ClientsAreClosing}
	inconclusive := fleet.Receipt{Clients: 1, Behind: "*"}
	notReleased, noClients := fleet.Receipt{Clients: 1}, fleet.Receipt{}
	for name, tt := range map[string]struct {
		receipts []fleet.Receipt
		waits    bool
		busy     int
	}{
		"conclusive reports":        {[]fleet.Receipt{released, noClients}, true, 0},
		"some inconclusive reports": {[]fleet.Receipt{released, inconclusive}, true, 1},
		"one server has not":        {[]fleet.Receipt{released, notReleased}, false, 0},
		"no clients":                {[]fleet.Receipt{noClients}, false, 0},
	} {
		l := newReceiptLedger()
		var members []*fleet.Member
		for _, r := range tt.receipts {
			r.Server, r.State = uuid.New(), fleet.ReceiptGone
			l.record(r)
			members = append(members, &fleet.Member{ID: r.Server, Role: fleet.RoleEDS, Liveness: fleet.Alive})
		}
		if waits, busy := l.areClientsClosing(members), l.possiblyBusyClients(members); waits != tt.waits || len(busy) != tt.busy {
			t.Errorf("with %s, it waits for all connections: %v, and longer for %v", name, waits, busy)
		}
	}
}
