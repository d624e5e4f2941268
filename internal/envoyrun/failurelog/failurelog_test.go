package failurelog_test

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/failurelog"
)

type output struct {
	unblock chan struct{} // If it is not nil, writes wait until it is closed.
	mu      sync.Mutex
	text    strings.Builder
}

func (o *output) Write(text []byte) (int, error) {
	if o.unblock != nil {
		<-o.unblock
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(text)
}

// take returns what has been written since the last call.
func (o *output) take() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.text.Reset()
	return o.text.String()
}

func record(f envoyconfig.Failure) string {
	fields, _ := json.Marshal(f) // Encoding strings and integers cannot fail.
	return fmt.Sprintf("%s,\"type\":%q}\n", fields[:len(fields)-1], envoyconfig.FailureType)
}

func logOf(writes ...string) string {
	var out output
	w := failurelog.New(&out, nil)
	for _, text := range writes {
		io.WriteString(w, text)
	}
	w.Close()
	return out.take()
}

func fail(w io.Writer, service string, times int) {
	io.WriteString(w, strings.Repeat(record(envoyconfig.Failure{Cluster: service, Status: 503}), times))
}

func count(log string) (logged, omitted int) {
	for _, match := range regexp.MustCompile(`omitted=(\d+)`).FindAllStringSubmatch(log, -1) {
		n, _ := strconv.Atoi(match[1])
		omitted += n
	}
	return strings.Count(log, "request failed:"), omitted
}

func TestRecordBecomesOneLineWhereverAWriteEnds(t *testing.T) {
	input := "[warning] before\n" + record(envoyconfig.Failure{
		Time: "2026-01-02T03:04:05.006Z", ID: "abc", Method: "POST", Host: "example.org", Path: "/pay", Status: 503, Millis: 19,
		Cluster: "shop", Endpoint: "10.0.0.6:80", Container: "shop-1", Attempts: 4, Flags: "URX,UF", Details: "reset",
	}) + "unfinished"
	const line = "rollcall: request failed: time=2026-01-02T03:04:05.006Z id=abc method=POST host=example.org path=/pay status=503 " +
		`took=19ms service=shop endpoint=10.0.0.6:80 container=shop-1 attempts=4 reason="could not connect to the endpoint" details=reset` + "\n"
	for i := range input {
		got := logOf(input[:i], input[i:])
		if before, after, found := strings.Cut(got, line); !found || before+after != "[warning] before\nunfinished\n" {
			t.Fatalf("with a write that ends at byte %d, the log is:\n%s", i, got)
		}
	}
}

func TestFailuresOfALoginAreLoggedButNotItsRefusals(t *testing.T) {
	for want, f := range map[string]envoyconfig.Failure{
		"the login service is missing, failed":    {Status: 503, Flags: "UAEX", Details: "ext_authz_error"},
		"this Envoy cannot ask the login service": {Status: 503, Details: "direct_response"},
		"": {Status: 200, Flags: "UAEX", Details: "ext_authz_denied"},
	} {
		if got := logOf(record(f)); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%+v is logged as %q, want %q", f, got, want)
		}
	}
}

func TestCallersTextIsQuoted(t *testing.T) {
	for _, text := range []string{"a\nb", "a b", "status=200", `"`, "\x1b[2J", "\u2028", "\u202e"} {
		got := logOf(record(envoyconfig.Failure{ID: text, Method: text, Host: text, Path: text}))
		if strings.Count(got, "="+strconv.QuoteToASCII(text)+" ") != 4 || strings.Count(got, "\n") != 1 {
			t.Errorf("%q is logged as %q", text, got)
		}
	}
}

func TestRecordThatEnvoysOwnLogSplitsCannotForgeALine(t *testing.T) {
	const forged = "rollcall: request failed: id=forged"
	head, tail, _ := strings.Cut(record(envoyconfig.Failure{ID: forged}), forged)
	got := logOf(head, "[warning] between\n", forged+tail)
	if logged, omitted := count(got); logged != 0 || omitted != 1 || !strings.Contains(got, "[warning] between\n") {
		t.Errorf("the log is:\n%s", got)
	}
}

func TestEndlessLineIsPassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out output
		w := failurelog.New(&out, nil)
		defer w.Close()
		w.Write(make([]byte, 1<<20))
		synctest.Wait()
		if got := len(out.take()); got != 1<<20 {
			t.Errorf("%d bytes were passed on", got)
		}
	})
}

func TestEnvoysOwnLogIsDroppedOnlyWhileTheOutputIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := output{unblock: make(chan struct{})}
		w := failurelog.New(&out, nil)
		began := time.Now()
		for range 1000 {
			io.WriteString(w, "[warning] blocked\n")
		}
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("Envoy had to wait for %s", waited)
		}
		close(out.unblock)
		synctest.Wait()
		for range 1000 {
			io.WriteString(w, "[warning] burst\n")
		}
		w.Close()
		if got := strings.Count(out.take(), "burst"); got != 1000 {
			t.Errorf("%d of 1000 lines were passed on", got)
		}
	})
}

func TestEachWindowHasALimitForAServiceAndForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out output
		w := failurelog.New(&out, nil)
		defer w.Close()
		endWindow := func(wantLogged, wantOmitted int, wantText string) {
			t.Helper()
			time.Sleep(10 * time.Second)
			synctest.Wait()
			got := out.take()
			if logged, omitted := count(got); logged != wantLogged || omitted != wantOmitted || !strings.Contains(got, wantText) {
				t.Errorf("%d logged and %d omitted, want %d, %d and %q:\n%s", logged, omitted, wantLogged, wantOmitted, wantText, got)
			}
		}
		fail(w, "shop", 500)
		fail(w, "blog", 1)
		endWindow(21, 480, "service=shop omitted=480")
		for i := range 300 {
			fail(w, fmt.Sprint("service-", i), 1)
			synctest.Wait()
		}
		endWindow(100, 200, "are logged: omitted=100")
		fail(w, "shop", 1)
		endWindow(1, 0, "service=shop")
	})
}

func TestBlockedOutputHoldsUpNoRecordAndLosesNoCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := output{unblock: make(chan struct{})}
		w := failurelog.New(&out, nil)
		for range 50 {
			fail(w, "shop", 100)
			time.Sleep(10 * time.Second)
		}
		close(out.unblock)
		w.Close()
		if logged, omitted := count(out.take()); logged > 100 || logged+omitted != 5000 {
			t.Errorf("of 5000 failures, %d are logged and %d omitted", logged, omitted)
		}
	})
}
