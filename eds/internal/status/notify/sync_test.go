package notify

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestAnotherServersNotifierIsDetectedWhileItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var detector PeerDetector
		expect := func(when string, want bool) {
			t.Helper()
			if got := detector.OthersNotify(); got != want {
				t.Errorf("%s: OthersNotify is %t", when, got)
			}
		}
		peerquery.Route(detector.Handler())(t.Context(), []byte(`{"peer":"state"}`))
		expect("after an unrelated query", false)
		n := newNotifier(t, "webhook: https://hooks.test")
		n.QueryPeer = func(_ context.Context, _ *fleet.Member, query []byte) ([]byte, error) {
			peerquery.Route(detector.Handler())(t.Context(), query)
			return nil, io.EOF
		}
		n.exchange(t.Context(), new(fleet.Member))
		time.Sleep(2*syncInterval + syncTimeout)
		expect("after one lost exchange", true)
		time.Sleep(syncInterval)
		expect("after the other server has stopped", false)
	})
}
