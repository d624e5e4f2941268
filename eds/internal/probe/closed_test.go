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

// Both refuse connections while the process answers over UDP. The port's own host ends its connections in
// order, and a firewall that rejects cuts them off with a reset.
func TestClosedPortIsToldFromAFirewall(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusNoContent} { // these are read in different ways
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
						w.Header().Set(fleet.IDHeader, me.String())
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

// betweenTwoProbes watches a target whose process answers challenges, and returns when no probe is out and none
// is due for a while: a host resets a connection with a request that it has not read, as a firewall does. The second
// probe follows the first after a random time, and the third after a whole pause.
func betweenTwoProbes(t *testing.T, target Target) *Prober {
	t.Helper()
	probed := make(chan struct{}, 2)
	p := running(t, Options{
		Challenge: func(context.Context, Target) bool { return true },
		OnProbe: func(outcome string, _ time.Duration) {
			if outcome != outcomeGood {
				return // it is repeated at once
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
			t.Fatal("it is not probed")
		}
	}
	await(t, p, target.Key, Good, soon)
	return p
}
