package probe

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// In both cases, connections are refused while the process answers over UDP. The difference is that a host closes
// established connections cleanly, whereas a firewall resets them.
func TestClosedPortIsDistinguishedFromARejectingFirewall(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusNoContent} { // The two responses are framed differently.
		for _, firewall := range []bool{false, true} {
			t.Run(fmt.Sprintf("status %d, firewall %t", status, firewall), func(t *testing.T) {
				t.Parallel()
				ln, addr := listen(t)
				second, gossip := listen(t)
				second.Close()
				target := target(0)
				target.Addr, target.Gossip = addr, gossip
				var mu sync.Mutex
				var conns []*net.TCPConn
				server := &http.Server{
					Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
						w.Header().Set(fleet.IDHeader, ownID.String())
						w.WriteHeader(status)
					}),
					ConnContext: func(ctx context.Context, c net.Conn) context.Context {
						mu.Lock()
						defer mu.Unlock()
						conns = append(conns, c.(*net.TCPConn))
						return ctx
					},
				}
				served := make(chan error)
				go func() { served <- server.Serve(ln) }()
				defer func() { server.Close(); <-served }()
				p := betweenTwoProbes(t, target)
				want := Refused
				if firewall {
					want = Contradicted
					ln.Close()
					mu.Lock()
					for _, c := range conns {
						_ = c.SetLinger(0)
					}
					mu.Unlock()
				}
				server.Close()
				await(t, p, target.Key, want, soon)
			})
		}
	}
}

// betweenTwoProbes watches a target whose process answers challenges, and returns when no probe is pending or due soon.
// That matters because a host resets a connection that has an unread request, as a firewall would. It waits for two
// probes, because the second follows the first after a random time, and only the third after a full delay.
func betweenTwoProbes(t *testing.T, target Target) *Prober {
	t.Helper()
	probed := make(chan struct{}, 2)
	p := startProber(t, Options{
		Challenge: func(context.Context, Target) bool { return true },
		OnProbe: func(outcome string, _ time.Duration) {
			if outcome != outcomeGood {
				return // A failed probe is retried immediately.
			}
			select {
			case probed <- struct{}{}:
			default:
			}
		},
	}, target)
	for range cap(probed) {
		select {
		case <-probed:
		case <-time.After(10 * time.Second):
			t.Fatal("no probe succeeded within 10 s")
		}
	}
	await(t, p, target.Key, Good, soon)
	return p
}
