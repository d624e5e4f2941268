package failure

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// writer changes overrides over HTTP and records the answers. The reason identifies each write.
type writer struct {
	api   *localfleet.API
	name  string
	count int

	mu       sync.Mutex
	answered []string            // the reasons of the writes that were answered with 2xx
	latest   map[string]string   // the reason of the latest of them, by target
	since    map[string][]string // the reasons of later writes without such an answer
}

// nth returns the method, the target and the body of a write.
func (w *writer) nth(n int, reason string) (method, path, body string) {
	host := fmt.Sprintf("/edsservice/%s/hosts/10.0.0.1:80", w.name)
	list := fmt.Sprintf("/edsservice/%s-list", w.name)
	query := "?reason=" + reason
	switch n % 6 {
	case 0:
		return http.MethodPatch, host, fmt.Sprintf(`{"state":"drain","reason":%q}`, reason)
	case 1:
		return http.MethodPost, list + query, localfleet.HostList(1)
	case 2:
		return http.MethodPatch, host, fmt.Sprintf(`{"load_balancing_weight":5,"reason":%q}`, reason)
	case 3:
		return http.MethodPut, list + query, localfleet.HostList(1, 2)
	case 4:
		return http.MethodDelete, host + query, ""
	default:
		return http.MethodDelete, list + query, ""
	}
}

// write sends writes until ctx ends. A write that a kill interrupted may have been stored or not, so
// later ones may be refused.
func (w *writer) write(ctx context.Context) {
	for ctx.Err() == nil {
		w.count++
		reason := fmt.Sprintf("%s-%d", w.name, w.count)
		method, path, body := w.nth(w.count, reason)
		about, _ := url.Parse(path)
		w.attempt(about.Path, reason)
		status, _, err := w.api.Do(ctx, method, path, body)
		if err != nil {
			return
		}
		w.mu.Lock()
		if status/100 == 2 {
			w.answered = append(w.answered, reason)
			w.latest[about.Path], w.since[about.Path] = reason, nil
		}
		w.mu.Unlock()
	}
}

func (w *writer) attempt(about, reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.since[about] = append(w.since[about], reason)
}

// writes counts those of all writers that were answered.
func writes(writers []*writer) (n int) {
	for _, w := range writers {
		w.mu.Lock()
		n += len(w.answered)
		w.mu.Unlock()
	}
	return n
}

// stored is an override in GET /overrides or the audit.
type stored struct {
	Service, Host, Reason string
}

func (d stored) path() string {
	if d.Host == "" {
		return "/edsservice/" + d.Service
	}
	return "/edsservice/" + d.Service + "/hosts/" + d.Host
}

// auditByReason returns every entry, by reason.
func auditByReason(h *harness.Fleet) map[string]stored {
	h.T.Helper()
	all, before := make(map[string]stored), ""
	for {
		var page struct {
			Audit []struct{ Override stored }
			Next  string
		}
		must.NoError(h.T, h.API.Get(harness.Context(h.T), "/audit?limit=1000&before="+before, &page))
		for _, e := range page.Audit {
			all[e.Override.Reason] = e.Override
		}
		if before = page.Next; before == "" {
			return all
		}
	}
}

// A server is killed thirty times while four operators write. Every write that was answered with 2xx
// is in the audit after the restart, and for each target the latest of them, or a later write, is in
// force.
func TestAcknowledgedWritesSurviveAKill(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	var writers []*writer
	for i := range 4 {
		writers = append(writers, &writer{
			api: localfleet.NewAPI(h.Addresses.HTTP), name: fmt.Sprintf("w%d", i),
			latest: make(map[string]string), since: make(map[string][]string),
		})
	}
	rounds, ends := 0, time.Now().Add(30*time.Second)
	for ; rounds < 10 || (rounds < 30 && time.Now().Before(ends)); rounds++ {
		writeUntilKilled(h, writers)
	}
	h.AddEDS()
	audit := auditByReason(h)
	var inForce struct{ Overrides []stored }
	must.NoError(t, h.API.Get(harness.Context(t), "/overrides", &inForce))
	force := make(map[string]string) // reason, by target
	for _, o := range inForce.Overrides {
		force[o.path()] = o.Reason
	}
	total := 0
	for _, w := range writers {
		total += len(w.answered)
		for _, reason := range w.answered {
			if _, ok := audit[reason]; !ok {
				t.Errorf("write %s was answered, and the audit does not know it", reason)
			}
		}
		for about, last := range w.latest {
			w.inForce(t, about, last, force[about])
		}
	}
	t.Logf("%d answered writes, %d kills", total, rounds)
}

// inForce fails the test unless the override in force is the latest answered write or a later one
// that was interrupted; after a DELETE there must be none.
func (w *writer) inForce(t *testing.T, about, last, got string) {
	t.Helper()
	may := append([]string{last}, w.since[about]...)
	for i, reason := range may {
		n := must.Get(strconv.Atoi(strings.TrimPrefix(reason, w.name+"-")))(t)
		if method, _, _ := w.nth(n, reason); method == http.MethodDelete {
			may[i] = ""
		}
	}
	if !slices.Contains(may, got) {
		t.Errorf("%s: %q is in force, and the answered writes leave %q", about, got, may)
	}
}

// writeUntilKilled starts a server, writes to it for a moment, and kills it.
func writeUntilKilled(h *harness.Fleet, writers []*writer) {
	h.T.Helper()
	server := must.Get(h.StartEDS())(h.T)
	if err := server.Await(harness.Context(h.T), func(ctx context.Context) error {
		_, err := h.API.Expect(ctx, http.StatusOK, http.MethodGet, "/healthz", "")
		return err
	}); err != nil {
		h.T.Fatal(err)
	}
	ctx := harness.Context(h.T)
	var running sync.WaitGroup
	before := writes(writers)
	for _, w := range writers {
		running.Go(func() { w.write(ctx) })
	}
	h.Eventually("writes are answered", func(context.Context) error {
		if n := writes(writers) - before; n < 10 {
			return fmt.Errorf("%d of them are", n)
		}
		return nil
	})
	time.Sleep(rand.N(50 * time.Millisecond)) // Each kill happens at a different point in a write.
	server.Kill()
	running.Wait()
}
