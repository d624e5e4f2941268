package xds

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// newData is the DataLoss of a server that has started without data.
type newData struct{ noDataLoss }

func (newData) IsNew() bool { return true }

func TestNewServerDelaysClustersOnlyOnAStreamThatCanAlsoRequestRoutes(t *testing.T) {
	for transport, wantDelay := range map[string]time.Duration{ledger.TransportADS: maxRouteDelay, ledger.TransportCDS: 0} {
		withFeed(t, func(t *testing.T, s *Server, _ func() *envoy) {
			synctest.Wait()
			s.feed.dataLoss = newData{}
			publishServices(s, "shop")
			synctest.Wait()
			e := newFakeEnvoy(s)
			e.client.Transport = transport
			e.subscriptionFor(routing.ClusterURL).initialVersion = "earlier"
			e.watch(routing.ClusterURL)

			hasClusters := func() bool {
				synctest.Wait()
				return e.lastSentVersion(routing.ClusterURL) != ""
			}
			if got := hasClusters(); got != (wantDelay == 0) {
				t.Errorf("%s: the clusters were sent at once: %t, want a delay of %s", transport, got, wantDelay)
			}
			time.Sleep(wantDelay)
			if !hasClusters() {
				t.Errorf("%s: no clusters were sent after %s", transport, wantDelay)
			}
		})
	}
}
