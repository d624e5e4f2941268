package harness

import (
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// twinVariable gives a test's only EDS server a twin, which is a second server with the same flags, and gives each Envoy
// both. Two servers must behave like one, so the test must still pass.
const twinVariable = "ROLLCALL_E2E_TWIN"

var testsWithoutTwin sync.Map // The keys are the tests that have called WithoutTwin.

// WithoutTwin keeps the EDS server of t, but not of its subtests, from getting a twin. Use it only in a test that is about
// one server's own view, before that server starts.
func WithoutTwin(t *testing.T, reason string) {
	t.Helper()
	if NeedsTwin(t) {
		t.Log("the EDS server has no twin, because " + reason)
		testsWithoutTwin.Store(t, true)
	}
}

// NeedsTwin reports whether ROLLCALL_E2E_TWIN is set and applies to this test.
func NeedsTwin(t *testing.T) bool {
	_, hasOptedOut := testsWithoutTwin.Load(t)
	return os.Getenv(twinVariable) != "" && !hasOptedOut
}

// twin is the second EDS server of a [Fleet].
type twin struct {
	*localfleet.Process
	at  localfleet.Addresses
	api *localfleet.API
}

// AddTwin starts the twin of the running EDS server if the test needs one, and waits until the two know each other.
// [Fleet.AddEDS] calls it.
func (h *Fleet) AddTwin(args ...string) {
	h.T.Helper()
	if !NeedsTwin(h.T) || h.twin != nil {
		return
	}
	at := FreeAddresses(h.T)
	args = append([]string{"--join", h.Addresses.Gossip}, args...)
	api := localfleet.NewAPI(at.HTTP)
	h.twin = &twin{must.Get(h.StartEDSAt(at, args...))(h.T), at, api}
	must.NoError(h.T, h.twin.Await(Context(h.T), api.Ready))
	h.AwaitPeer(h.API, at.Gossip)
	h.AwaitPeer(api, h.Addresses.Gossip)
}

// WithTwin returns the EDS server and its twin, if it has one, for a test that stops all servers.
func (h *Fleet) WithTwin(server *localfleet.Process) []*localfleet.Process {
	if h.twin == nil {
		return []*localfleet.Process{server}
	}
	return []*localfleet.Process{server, h.twin.Process}
}

// APIWithTwin returns the APIs of the EDS server and of its twin, if it has one.
func (h *Fleet) APIWithTwin() []*localfleet.API {
	if h.twin == nil {
		return []*localfleet.API{h.API}
	}
	return []*localfleet.API{h.API, h.twin.api}
}

// XDSWithTwin returns the xDS addresses of the EDS server and of its twin, if it has one.
func (h *Fleet) XDSWithTwin() []string {
	if h.twin == nil {
		return []string{h.Addresses.XDS}
	}
	return []string{h.Addresses.XDS, h.twin.at.XDS}
}

// addTwinFlag adds the twin, if there is one, to the flags of an Envoy.
func (h *Fleet) addTwinFlag(args []string, usesREST bool) []string {
	if h.twin == nil {
		return args
	}
	address := h.twin.at.XDS
	if usesREST {
		address = h.twin.at.HTTP
	}
	return slices.Concat(args, []string{"--eds", address})
}
