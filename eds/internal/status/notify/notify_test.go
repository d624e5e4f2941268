package notify

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// receiver answers as the test says, and keeps what it is sent.
type receiver struct {
	*httptest.Server
	mu     sync.Mutex
	answer http.HandlerFunc
	got    []string // path, Authorization, body
}

func newReceiver(t *testing.T) *receiver {
	t.Helper()
	r := new(receiver)
	r.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		b, _ := io.ReadAll(req.Body)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.got = append(r.got, req.URL.Path+" "+req.Header.Get("Authorization")+" "+string(b))
		if r.answer != nil {
			r.answer(w, req)
		}
	}))
	t.Cleanup(r.Close)
	return r
}

// take returns what the receiver was sent since the last call.
func (r *receiver) take() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	got := r.got
	r.got = nil
	return got
}

func (r *receiver) answers(answer http.HandlerFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answer = answer
}

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// notifier is one whose time is what the test says.
type notifier struct {
	*Notifier
	now        time.Time
	status     client.Verdict
	log        strings.Builder
	errs       []error
	unreadable int
}

func newNotifier(t *testing.T, yaml string) *notifier {
	t.Helper()
	path := filepath.Join(t.TempDir(), "notify.yaml")
	write(t, path, yaml)
	return reopened(t, path, openDB(t, filepath.Join(t.TempDir(), "db")))
}

func openDB(t *testing.T, path string) *bbolt.DB {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func reopened(t *testing.T, path string, db *bbolt.DB) *notifier {
	t.Helper()
	n := &notifier{now: start}
	n.status.Settled = true
	var err error
	n.Notifier, err = New(Options{
		File: path, Self: uuid.UUID{1}, Server: "10.0.0.5:7946", Fleet: "shop", Logger: slog.New(slog.NewTextHandler(&n.log, nil)),
		Files: &reload.Watcher{Logger: slog.New(slog.NewTextHandler(&n.log, nil))},
		Sent:  func(err error) { n.errs = append(n.errs, err) }, DB: db, Unreadable: func(string) { n.unreadable++ },
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// sees makes these services those without endpoints.
func (n *notifier) sees(services ...string) {
	n.status.Problems = nil
	for _, s := range services {
		n.status.Problems = append(n.status.Problems, client.Seen{Kind: string(finding.KindEmpty), Service: s, Text: s + " is empty"})
	}
}

func (n *notifier) run(t *testing.T, d time.Duration) {
	for end := n.now.Add(d); n.now.Before(end); n.now = n.now.Add(time.Second) {
		n.tracker.observe(n.now, true, conditionsOf(&n.status))
		n.deliver(t.Context(), n.now)
		n.save()
	}
}

func TestWhatCouldNotBeSentIsSentAgainUnlessItHasEnded(t *testing.T) {
	r := newReceiver(t)
	n := newNotifier(t, "webhook: "+r.URL+"/hook")
	r.answers(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no such channel", http.StatusNotFound) })
	n.sees("web", "pay")
	n.run(t, time.Hour)
	if tries := len(r.take()); tries < 55 || tries > 65 || len(n.errs) != tries || n.errs[0] == nil {
		t.Errorf("%d tries in an hour, %d errors", tries, len(n.errs))
	}
	if log := n.log.String(); strings.Count(log, "\n") != 1 || !strings.Contains(log, "404 Not Found: no such channel") || strings.Contains(log, "/hook") {
		t.Errorf("the log has %s", log)
	}
	if !strings.HasSuffix(n.Failure(), ": the receiver returned 404 Not Found: no such channel") {
		t.Errorf("the failure is %q", n.Failure())
	}
	n.sees("web")
	r.answers(nil)
	n.run(t, 10*time.Minute)
	if n.Failure() != "" {
		t.Errorf("after that the failure is %q", n.Failure())
	}
	if got := r.take(); len(got) != 1 || !strings.Contains(got[0], "web is empty") || strings.Contains(got[0], "pay") {
		t.Errorf("it is sent %q, want web alone, once", got)
	}
}

func TestWhatWasSentIsKnownAfterARestart(t *testing.T) {
	r := newReceiver(t)
	before := newNotifier(t, "webhook: "+r.URL)
	before.sees("web", "pay")
	before.run(t, 2*time.Minute)
	r.take()
	db := before.DB.(*bbolt.DB)
	if err := db.Update(func(tx *bbolt.Tx) error { return tx.Bucket([]byte(Bucket)).Put([]byte("x"), []byte("{}")) }); err != nil {
		t.Fatal(err)
	}
	after := reopened(t, before.File, db)
	after.now = before.now
	after.sees("web")
	after.run(t, 30*time.Minute)
	if got := r.take(); len(got) != 1 || !strings.Contains(got[0], "RESOLVED") || strings.Contains(got[0], "web") || after.unreadable != 1 {
		t.Errorf("it is sent %q, want that pay is resolved; %d records cannot be read", got, after.unreadable)
	}
	if again := reopened(t, before.File, db); len(again.tracker.notifications) != 1 {
		t.Errorf("%d notes are on disk, want one", len(again.tracker.notifications))
	}
}

// The log and the status have what it says.
func TestSecretsThatAReceiverRepeatsAreNotShown(t *testing.T) {
	r, dir := newReceiver(t), t.TempDir()
	write(t, filepath.Join(dir, "url"), r.URL+"/hooks/T0123456?key=ABCDEFGH\n")
	write(t, filepath.Join(dir, "authorization"), "Bearer IJKLMNOP\n")
	n := newNotifier(t, "webhook_file: "+filepath.Join(dir, "url")+"\nauthorization_file: "+filepath.Join(dir, "authorization"))
	r.answers(func(w http.ResponseWriter, req *http.Request) {
		http.Error(w, strings.Repeat(".", 250)+" Cannot POST "+req.RequestURI+" as "+req.Header.Get("Authorization"), http.StatusNotFound)
	})
	n.sees("web")
	n.run(t, 2*time.Minute)
	if log := n.log.String(); !strings.Contains(log, " Cannot POST /") || strings.Contains(log, "T012") || strings.Contains(log, "ABC") || strings.Contains(log, "IJK") {
		t.Errorf("the log has %s", log)
	}
}

func TestReceiverThatWantsToBeLeftAloneIs(t *testing.T) {
	r := newReceiver(t)
	n := newNotifier(t, "webhook: "+r.URL)
	r.answers(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "90")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	n.sees("web")
	n.run(t, 2*time.Minute)
	if got := r.take(); len(got) != 1 {
		t.Errorf("it is asked %d times within a minute", len(got))
	}
}

func TestRedirectsAreNotFollowed(t *testing.T) {
	r, other := newReceiver(t), newReceiver(t)
	n := newNotifier(t, "webhook: "+r.URL)
	r.answers(func(w http.ResponseWriter, req *http.Request) {
		http.Redirect(w, req, other.URL, http.StatusTemporaryRedirect)
	})
	n.sees("web")
	n.run(t, 70*time.Second)
	if len(r.take()) == 0 || len(other.take()) > 0 || !strings.Contains(n.log.String(), "redirects are not followed") {
		t.Error(n.log.String())
	}
}

// Many changes one by one are few messages.
func TestMessagesArePaced(t *testing.T) {
	r := newReceiver(t)
	n := newNotifier(t, "webhook: "+r.URL)
	var services []string
	for i := range 60 {
		services = append(services, fmt.Sprint("s", i))
		n.sees(services...)
		n.run(t, time.Second)
	}
	n.run(t, 2*time.Minute)
	got := r.take()
	if len(got) > sendBurst+7 || !strings.Contains(strings.Join(got, ""), "s59 is empty") {
		t.Errorf("%d messages: %q", len(got), got)
	}
}

func TestAlertmanagersAreToldEachMinute(t *testing.T) {
	one, two := newReceiver(t), newReceiver(t)
	n := newNotifier(t, "alertmanagers: ["+one.URL+", "+two.URL+"/prefix/]")
	n.run(t, 5*time.Minute)
	if got := one.take(); len(got) > 0 {
		t.Errorf("without a state it is sent %q", got)
	}
	one.answers(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
	n.sees("web")
	n.run(t, 4*time.Minute)
	for _, r := range []*receiver{one, two} {
		if got := r.take(); len(got) != 3 || !strings.Contains(got[2], `"startsAt":"2026-01-02T03:09:05Z","endsAt":"2026-01-02T03:16:`) {
			t.Errorf("it is sent %q", got)
		}
	}
	if log := n.log.String(); strings.Count(log, "502 Bad Gateway") != 1 || strings.Count(log, "notification sent") != 1 {
		t.Errorf("the log has %s", log)
	}
	n.sees()
	n.run(t, 30*time.Minute)
	got := two.take()
	if last := got[len(got)-1]; len(got) < 10 || len(got) > 20 || !strings.Contains(last, `"endsAt":"2026-01-02T03:13:05Z"`) || !strings.HasPrefix(last, "/prefix/api/v2/alerts ") {
		t.Errorf("after its end it is sent %d times, at last %s", len(got), last)
	}
}

func TestServersTellEachOtherWhatWasSent(t *testing.T) {
	r := newReceiver(t)
	first, second := newNotifier(t, "webhook: "+r.URL), newNotifier(t, "webhook: "+r.URL)
	second.Self, second.tracker.self = uuid.UUID{2}, uuid.UUID{2}
	first.sees("web")
	first.run(t, 2*time.Minute)
	old := &fleet.Member{ID: uuid.UUID{3}, Role: fleet.RoleEDS}
	first.QueryPeer = func(_ context.Context, m *fleet.Member, q []byte) ([]byte, error) {
		if m == old {
			return []byte(`{"acked":false,"reason":"it has not settled"}`), nil // what else an EDS server answers
		}
		return peerquery.Route(second.Handler())(t.Context(), q), nil
	}
	first.exchange(t.Context(), old)
	first.exchange(t.Context(), &fleet.Member{ID: second.Self, Role: fleet.RoleEDS})
	if !second.tracker.notifications[emptyServiceState("web").fingerprint()].isFiring() || len(second.tracker.peers) != 1 || len(first.tracker.peers) != 1 {
		t.Errorf("the other one knows %+v", second.tracker.notifications)
	}
	first.Servers = func() roster.List {
		return roster.Of(first.Self, []*fleet.Member{{ID: first.Self, Role: fleet.RoleEDS, Liveness: fleet.Alive}, {ID: second.Self, Role: fleet.RoleEDS, Liveness: fleet.Dead}})
	}
	if list := first.refreshPeers(); len(list) > 0 || len(first.tracker.peers) > 0 {
		t.Errorf("%v is asked, and what %v saw counts, though it is dead", list, first.tracker.peers)
	}
	for _, q := range []string{"", "{", `{"peer":"state"}`} {
		if b := peerquery.Route(second.Handler())(t.Context(), []byte(q)); string(b) != peerquery.NoAnswer {
			t.Errorf("%q is answered", q)
		}
	}
}

func TestServerWithAnUnusableFileTakesNoTurnUntilItIsFixed(t *testing.T) {
	n := newNotifier(t, "webhok: https://hooks.test")
	offers := func() bool {
		return strings.Contains(string(n.Handler().Answer(t.Context(), []byte(`{"peer":"notes"}`))), n.Self.String())
	}
	if offers() {
		t.Error("the server offers to send notifications")
	}
	write(t, n.File, "webhook: https://hooks.test")
	n.Files.Poll()
	if !offers() {
		t.Error("the server still takes no turn")
	}
}
