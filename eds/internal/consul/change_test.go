package consul

import (
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// Two EDS servers learn of each change at other moments, and a reader asks now one, now the other. It
// misses nothing for longer than the servers do.
func TestReaderThatChangesServersMissesNoChange(t *testing.T) {
	addrs := []string{"10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"}
	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			var servers [2]*fixture
			for i := range servers {
				s, stop := newFixture(t, 0)
				defer stop()
				servers[i] = s
				s.publish(registrytest.Service("web", addrs...))
				s.get(t.Context(), someone, web) // its index starts now
				time.Sleep(rand.N(50 * time.Millisecond))
			}
			var has atomic.Pointer[response]
			has.Store(&response{})
			end := make(chan struct{})
			reader := make(chan struct{})
			go func() {
				defer close(reader)
				for {
					select {
					case <-end:
						return
					default:
						got := servers[rand.IntN(2)].get(t.Context(), someone, withIndex(web+"wait=1s&", has.Load().index))
						has.Store(&got)
					}
				}
			}()
			var served string
			for range 20 {
				served = addrs[rand.IntN(len(addrs))]
				for _, i := range rand.Perm(2) {
					servers[i].publish(registrytest.Service("web", served))
					time.Sleep(rand.N(20 * time.Millisecond))
				}
			}
			synctest.Wait() // the reader waits for a change
			last, host := has.Load().body, strings.TrimSuffix(served, ":80")
			if !strings.Contains(last, host) || strings.Count(last, `"Service":{`) != 1 {
				t.Errorf("%s is served, and the reader has %s", served, last)
			}
			close(end)
			<-reader
		})
	}
}
