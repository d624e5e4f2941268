package status

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// parseEventID returns the event's number at its server, and the id of that server.
func parseEventID(e harness.Event, t *testing.T) (server string, n int) {
	t.Helper()
	server, last, _ := strings.Cut(e.ID, "-")
	return server, must.Get(strconv.Atoi(last))(t)
}

// consecutive fails the test unless these are events of one server without a gap.
func consecutive(t *testing.T, events []harness.Event) {
	t.Helper()
	for i := 1; i < len(events); i++ {
		server, n := parseEventID(events[i-1], t)
		if next, m := parseEventID(events[i], t); next != server || m != n+1 {
			t.Fatalf("after %s comes %s", events[i-1].ID, events[i].ID)
		}
	}
}

// overrideHosts overrides n hosts that do not exist, on ports from first on.
func overrideHosts(h *harness.Fleet, first, n int) error {
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	for port := first; port < first+n; port++ {
		path := "/edsservice/" + h.Service + "/hosts/10.0.0.1:" + strconv.Itoa(port)
		if _, err := h.API.Expect(ctx, http.StatusOK, http.MethodPatch, path, `{"state":"drain"}`); err != nil {
			return err
		}
	}
	return nil
}

// A reader that reconnects again and again receives the same events as one that stays connected.
func TestResumedEventStreamMissesNoEvent(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	const all, each = 70, 7 // each is synced to a disk that others may use
	stays := h.SubscribeEvents("")
	// Changes that the server notices together are sorted as text, so all ports have the same number of digits.
	const firstPort = 100
	// The events of the server's own start can follow the first override's event, but not the second's.
	must.NoError(t, overrideHosts(h, 1, 1))
	stays.Until(t, "override")
	must.NoError(t, overrideHosts(h, 2, 1))
	drops := h.SubscribeEvents(stays.Until(t, "override").ID) // both begin after what the server says of its own start
	var deciding sync.WaitGroup
	deciding.Go(func() {
		if err := overrideHosts(h, firstPort, all); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(deciding.Wait)
	var staid, dropped []harness.Event
	for range all {
		staid = append(staid, stays.Next(t))
	}
	for len(dropped) < all {
		for range min(each, all-len(dropped)) {
			dropped = append(dropped, drops.Next(t))
		}
		_ = drops.Body.Close()
		drops = h.SubscribeEvents(dropped[len(dropped)-1].ID)
	}
	consecutive(t, staid)
	if !slices.Equal(staid, dropped) {
		t.Errorf("one that stays hears\n%v\none that drops\n%v", staid, dropped)
	}
	for i, e := range staid {
		if !strings.Contains(e.Data, fmt.Sprintf(`"host":"10.0.0.1:%d"`, firstPort+i)) {
			t.Fatalf("event %d is %v", i, e)
		}
	}
}

// listOf returns a list with n hosts.
func listOf(n int) string {
	ports := make([]int, n)
	for i := range ports {
		ports[i] = 1 + i
	}
	return localfleet.HostList(ports...)
}

func TestReaderThatWasAwayTooLongGetsAReset(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	must.NoError(t, overrideHosts(h, 1, 1))
	first := h.SubscribeEvents("")
	must.NoError(t, overrideHosts(h, 2, 3))
	began := first.Next(t)
	h.Request(http.StatusCreated, "POST", "/edsservice/large", listOf(4200)) // more events than are kept
	var late *harness.EventStream
	var reset harness.Event
	// The server creates the events in the background, so they may follow its response.
	h.Eventually("a reader that missed too much gets a reset", func(context.Context) error {
		late = h.SubscribeEvents(began.ID)
		if reset = late.Next(t); reset.Name != "reset" || reset.Data != "{}" {
			_ = late.Body.Close()
			return fmt.Errorf("it gets %+v", reset)
		}
		return nil
	})
	must.NoError(t, overrideHosts(h, 5, 2))
	after := []harness.Event{reset, late.Next(t), late.Next(t)}
	consecutive(t, after)
	again := h.SubscribeEvents(reset.ID) // it continues after the reset
	if got := []harness.Event{again.Next(t), again.Next(t)}; !slices.Equal(got, after[1:]) {
		t.Errorf("after the reset come %v, then %v", after[1:], got)
	}

	h.Request(http.StatusNoContent, "DELETE", "/edsservice/large", "") // or the next server has too many to know its first
	must.NoError(t, server.Stop(harness.Context(t)))
	h.AddEDS()
	before, _ := parseEventID(reset, t)
	for _, id := range []string{before + "-1", reset.ID, reset.ID + "0", "x", "-"} {
		if e := h.SubscribeEvents(id).Next(t); e.Name != "reset" {
			t.Errorf("a reader after %q gets %+v", id, e)
		}
	}
}
