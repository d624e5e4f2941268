package notify

import (
	"context"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
)

// virtualServer is a receiver without a socket, for virtual time.
type virtualServer struct {
	requests     atomic.Int32
	fails, hangs atomic.Bool
}

func (s *virtualServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.requests.Add(1)
	if s.hangs.Load() {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	if s.fails.Load() {
		return nil, io.EOF
	}
	return httptest.NewRecorder().Result(), nil
}

func newHeartbeatNotifier(t *testing.T, url, moreYAML string) *notifier {
	t.Helper()
	path := filepath.Join(t.TempDir(), "heartbeat-url")
	write(t, path, url)
	return newNotifier(t, "webhook: https://hooks.test\nheartbeat_file: "+path+"\n"+moreYAML)
}

func TestHeartbeatIsSentWhileAProblemWouldBeReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var webhook, monitor virtualServer
		var verdict atomic.Pointer[client.Verdict]
		verdict.Store(new(client.Verdict))
		n := newHeartbeatNotifier(t, "https://monitor.test/secret", "")
		n.config().client = &http.Client{Transport: &webhook}
		n.heartbeat.client = &http.Client{Transport: &monitor} // Without a timeout, a hang lasts until Run returns.
		n.Logger = slog.New(slog.DiscardHandler)
		n.Verdict = func(context.Context) *client.Verdict { return verdict.Load() }
		n.Servers = func() roster.List { return roster.Of(n.Self, nil) }
		var running sync.WaitGroup
		running.Go(func() { n.Run(t.Context()) })
		t.Cleanup(running.Wait)
		setEmpty := func(services ...string) {
			n.sees(services...)
			verdict.Store(new(n.status))
		}
		expectBeats := func(when string, want int32) {
			t.Helper()
			time.Sleep(2 * time.Minute) // An alert becomes due in this time.
			monitor.requests.Store(0)
			time.Sleep(5 * time.Minute)
			if got := monitor.requests.Load(); got != want {
				t.Errorf("%s: %d heartbeats in five minutes, want %d", when, got, want)
			}
		}

		expectBeats("before the server has settled", 0)
		setEmpty()
		expectBeats("without problems", 5)
		setEmpty("web")
		expectBeats("with a problem that was reported", 5)
		webhook.fails.Store(true)
		setEmpty("web", "pay")
		expectBeats("with a problem that cannot be reported", 0)
		setEmpty("web")
		expectBeats("after that problem has ended", 5)

		webhook.fails.Store(false)
		monitor.hangs.Store(true)
		expectBeats("while a heartbeat hangs", 0)
		webhook.requests.Store(0)
		setEmpty("web", "cart")
		time.Sleep(time.Minute + checkInterval)
		if got := webhook.requests.Load(); got != 1 {
			t.Errorf("%d alerts were sent while a heartbeat hung, want 1", got)
		}
	})
}

func TestFailedHeartbeatIsReportedWithoutItsURL(t *testing.T) {
	monitor := newReceiver(t)
	n := newHeartbeatNotifier(t, monitor.URL+"/ping/SECRET", "")
	expect := func(want string) {
		t.Helper()
		n.now = n.now.Add(heartbeatInterval)
		n.heartbeat.beat(t.Context(), n.config(), n.now)
		got := n.HeartbeatFailure()
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("the failure is %q, want %q", got, want)
		}
		if logged := n.log.String(); !strings.Contains(logged, want) || strings.Contains(got+logged, "SECRET") {
			t.Errorf("the failure is %q, and the log has %s", got, logged)
		}
	}
	monitor.answers(func(w http.ResponseWriter, r *http.Request) { http.Error(w, r.RequestURI, http.StatusNotFound) })
	expect("404 Not Found")
	monitor.answers(nil)
	expect("")
	for _, test := range []struct{ body, want string }{
		{"OK (not found)", "an existing check"},
		{"OK", ""},
		{"OK (not found)\n", "an existing check"},
		{`{"ok":true}`, ""},
	} {
		monitor.answers(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, test.body) })
		expect(test.want)
	}
	monitor.Close()
	expect("connection refused")
	if err := os.Remove(n.config().HeartbeatFile); err != nil {
		t.Fatal(err)
	}
	expect("no such file")
	write(t, n.File, "webhook: https://hooks.test")
	n.Files.Poll()
	expect("")
}

func TestHeartbeatTrustsTheCAFile(t *testing.T) {
	monitor := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	monitor.Config.ErrorLog = log.New(io.Discard, "", 0)
	monitor.StartTLS()
	defer monitor.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	write(t, ca, caPEM(monitor))
	for yaml, isTrusted := range map[string]bool{"": false, "ca_file: " + ca: true} {
		n := newHeartbeatNotifier(t, monitor.URL, yaml)
		n.heartbeat.beat(t.Context(), n.config(), n.now)
		if failure := n.HeartbeatFailure(); (failure == "") != isTrusted {
			t.Errorf("with %q, the failure is %q", yaml, failure)
		}
	}
}

func TestOnlyTheHeartbeatMayUseHTTPWithAPrivateAddress(t *testing.T) {
	for target, isAllowed := range map[string]bool{
		"http://10.0.0.9:3001/api/push/a": true,
		"http://192.168.1.9/a":            true,
		"http://[fd00::9]:3001/a":         true,
		"http://203.0.113.9/a":            false,
		"http://10.0.0.9.example.org/a":   false,
		"http://10.0.0.9@example.org/a":   false,
		"ftp://10.0.0.9/a":                false,
		"10.0.0.9:3001":                   false,
	} {
		var monitor virtualServer
		n := newHeartbeatNotifier(t, target, "")
		n.heartbeat.client = &http.Client{Transport: &monitor}
		n.heartbeat.beat(t.Context(), n.config(), n.now)
		wasSent := monitor.requests.Load() == 1
		if failure := n.HeartbeatFailure(); wasSent != isAllowed || (failure == "") != isAllowed {
			t.Errorf("%s: sent is %t, and the failure is %q", target, wasSent, failure)
		}
		for _, yaml := range []string{
			"webhook: " + target, "webhook_file: " + n.config().HeartbeatFile, "alertmanagers:\n- " + target,
		} {
			write(t, n.File, yaml)
			if _, _, err := Files(n.File); err == nil || !strings.Contains(err.Error(), wantURL) {
				t.Errorf("%q with %s: %v, want %q", yaml, target, err, wantURL)
			}
		}
	}
}
