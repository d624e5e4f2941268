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

// One of two EDS servers stops. The other has confirmed the drain before it knew that, and confirms any later announcement
// once its own wait is over. A 0.10.0 server has no such wait.
func TestDrainAfterTheLossOfAServerEndsWhenTheOtherSaysSo(t *testing.T) {
	const fast, slow = draintime.FastFailover, draintime.SlowFailover
	const stranded = "requests may still arrive: an Envoy has not moved"
	for name, tt := range map[string]struct {
		liveness    fleet.Liveness
		before      time.Duration // Time from the loss to the start of the drain.
		serverWaits time.Duration // Time from the loss to the end of the other server's wait.
		detected    time.Duration // Time from the loss until gossip reports it.
		isQuiet     bool          // The other server sends no further receipt.
		warning     string
		want        time.Duration // Time from the loss to the end of the drain.
		wantsError  bool
	}{
		"the other server does not wait":    {liveness: fleet.Dead, want: fast},
		"the server left gracefully":        {liveness: fleet.Left, want: fast},
		"the drain begins a little later":   {liveness: fleet.Dead, before: time.Second, want: fast},
		"the drain begins after the move":   {liveness: fleet.Dead, before: 5 * time.Second, want: 5 * time.Second},
		"an Envoy fails over late":          {liveness: fleet.Dead, serverWaits: 6 * time.Second, want: 6 * time.Second},
		"gossip reports the crash late":     {liveness: fleet.Dead, detected: 5 * time.Second, serverWaits: 9 * time.Second, want: 9 * time.Second},
		"the other server stays quiet":      {liveness: fleet.Dead, isQuiet: true, want: fast + newReceiptTimeout},
		"an Envoy never fails over":         {liveness: fleet.Dead, serverWaits: slow, warning: stranded, want: slow, wantsError: true},
		"the other server only warns of it": {liveness: fleet.Dead, warning: stranded, want: fast, wantsError: true},
		"the crash was long ago":            {liveness: fleet.Dead, before: slow, warning: stranded, want: slow},
		"a warning without a crash":         {liveness: fleet.Left, warning: stranded, want: fast},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lostAt, other := time.Now(), uuid.New()
				members := []*fleet.Member{
					{ID: uuid.New(), Role: fleet.RoleEDS, Liveness: tt.liveness, Since: lostAt},
					{ID: other, Role: fleet.RoleEDS, Liveness: fleet.Alive},
				}
				time.Sleep(tt.before)
				d := drainTracker{receiptLedger: newReceiptLedger(), began: time.Now(), revision: 2, firstRevision: 2, announcedAt: time.Now()}
				announced := d.revision
				d.reannounce = func() (uint64, error) {
					announced++
					return announced, nil
				}
				d.record(fleet.Receipt{Server: other, State: fleet.ReceiptGone, Revision: 2})
				var progress drainProgress
				for {
					members[0].Liveness = tt.liveness
					if time.Since(lostAt) < tt.detected {
						members[0].Liveness = fleet.Alive
					}
					// The other server learns of the loss a little later than the upstream.
					waits := time.Since(lostAt) >= tt.detected+lossSpreadTime/2 && time.Since(lostAt) < tt.serverWaits
					receipt := fleet.Receipt{Server: other, State: fleet.ReceiptGone, Revision: announced, Warning: tt.warning}
					if waits {
						receipt.State = fleet.ReceiptPending
					}
					if !tt.isQuiet {
						d.record(receipt)
					}
					if progress = d.refreshProgress(members); len(progress.waitingFor) == 0 {
						break
					}
					time.Sleep(drainPollInterval)
				}
				if took := time.Since(lostAt); took < tt.want || took > tt.want+2*drainPollInterval {
					t.Errorf("the drain finished %v after the loss, want %v", took, tt.want)
				}
				err := progress.unaccounted
				if errors.Is(err, ErrNotDrained) != tt.wantsError || (err != nil && !strings.Contains(err.Error(), stranded)) {
					t.Errorf("the drain's error is %v", err)
				}
			})
		})
	}
}

func TestReceiptsFromUnknownServersAreLimited(t *testing.T) {
	l, server := newReceiptLedger(), uuid.New()
	members := []*fleet.Member{{ID: server, Role: fleet.RoleEDS, Liveness: fleet.Alive}}
	for i := range 10_000 {
		r := fleet.Receipt{Server: uuid.New(), State: fleet.ReceiptServing, Revision: 1}
		if i == 0 {
			r.Server = server
		}
		l.trim(members)
		l.record(r)
	}
	if n := len(l.receipts); n > maxReceipts || l.receipts[server].Revision != 1 {
		t.Errorf("%d receipts are kept, and the real server's receipt is %+v", n, l.receipts[server])
	}
}
