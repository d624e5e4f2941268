// Package grpcapps starts gRPC backends, and proxyless gRPC callers in several languages.
package grpcapps

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// cache holds the programs that this topic has built.
var cache struct {
	sync.Mutex
	built *callers.Programs // Nil until the first call of Build.
}

// Build returns the gRPC backend, and callers in the given languages. Building them takes longer than what a test
// does with them, so the topics of a run share one directory, where Go finds its programs up to date. Only one
// topic may ask for Java, because it compiles its caller into that directory.
func Build(t *testing.T, languages ...string) *callers.Programs {
	t.Helper()
	cache.Lock()
	defer cache.Unlock()
	if cache.built == nil {
		dir := must.Get(harness.Fixtures.GRPCPrograms(t.Context()))(t)
		cache.built = must.Get(callers.Build(t.Context(), dir))(t)
	}
	cache.built = must.Get(cache.built.WithLanguages(t.Context(), languages...))(t)
	return cache.built
}

// Caller is a gRPC program with one channel.
type Caller struct {
	*callers.Caller
	Fleet *harness.Fleet
}

// CallerOptions returns the options of a caller of the service payments.
func CallerOptions(h *harness.Fleet, command []string, flags ...string) callers.Options {
	return callers.Options{
		Command: command, Target: "xds:///payments", Rollcall: h.Binary,
		Flags: append([]string{"--eds", h.Addresses.XDS}, flags...), Dir: h.T.TempDir(), Log: h.T.Output(),
	}
}

// StartCaller starts a caller, which is stopped when the test ends.
func StartCaller(h *harness.Fleet, o callers.Options) Caller {
	h.T.Helper()
	c := must.Get(callers.Start(h.T.Context(), o))(h.T)
	h.T.Cleanup(c.Stop)
	return Caller{c, h}
}

// Begin starts n calls, one after the other, without waiting for them.
func (c Caller) Begin(n int) {
	c.Fleet.T.Helper()
	must.NoError(c.Fleet.T, c.StartCalls(n))
}

// Results returns how many calls each backend has answered, and how many ended with each code.
func (c Caller) Results() map[string]int {
	c.Fleet.T.Helper()
	return must.Get(c.ReadResults())(c.Fleet.T)
}

// Call makes n calls and returns their [Caller.Results].
func (c Caller) Call(n int) map[string]int {
	c.Fleet.T.Helper()
	c.Begin(n)
	return c.Results()
}

// AwaitBackends waits until exactly these backends answer.
func (c Caller) AwaitBackends(backends ...string) {
	c.Fleet.T.Helper()
	c.Fleet.Eventually(fmt.Sprintf("calls to %s", backends), func(context.Context) error {
		seen := c.Call(20 * len(backends))
		for name := range seen {
			if !slices.Contains(backends, name) {
				return fmt.Errorf("answered by %v", seen)
			}
		}
		if len(seen) != len(backends) {
			return fmt.Errorf("answered by %v", seen)
		}
		return nil
	})
}
