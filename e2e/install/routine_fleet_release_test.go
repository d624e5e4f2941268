package install

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// loadedFleet is a productionFleet that is under load for the whole test.
type loadedFleet struct {
	*productionFleet
	outside       map[callerID]*outsideCaller
	judged        map[callerID]int // How many of each caller's calls the earlier stages have judged.
	interruptions []interruption
	portClosed    time.Time // When the only copy of shop closed its port to restart. Zero until then.
	// The periods in which an Envoy may have changed shop's cluster. That happens when its login is set or removed, and
	// when the Envoy moves between servers of two versions, because 0.10.0 has no cluster for protected services.
	clusterChanges []period
}

type period struct{ start, end time.Time }

// callerID is one kind of traffic through the Envoys of one machine.
type callerID struct{ host, kind string }

func (id callerID) String() string { return id.host + ", " + id.kind }

// interruption is a time in which a machine was shutting down or off.
type interruption struct {
	host       string
	start, end time.Time
}

// stage is a task of an operator. Its other fields exempt what the task is meant to change.
type stage struct {
	name string
	do   func()

	changesOverrides, changesContainers, editsFiles bool

	turnsOff      *rentedMachine // The status may report problems until this machine is back.
	holdsRequests bool           // The status may report that requests for shop wait, but no other problem.
}

// These scripts print what a stage must not lose, as the EDS server at $HOST has it.
const (
	overrideRecords = `rollcall export --server $HOST
rollcall audit --server $HOST -o json
`
	machineRecords = `rollcall machines --server $HOST -o json | grep '"name"' | sort
[ $HOST != 10.0.0.5 ] || rollcall invitations --server $HOST -o json | grep '"id"'
`
	containerRecords = `rollcall hosts shop --server $HOST -o json | python3 -c 'import json, sys
print(sorted((h["id"], h["port"]) for h in json.load(sys.stdin)["hosts"] if h["served"]))'
`
	editedFiles = `grep -rlx '# Edited.' /etc/rollcall | sort | xargs stat -c '%n %i %s %y'
find /etc/rollcall -name '*.dpkg-*'
`
)

func (s stage) unchanged() string {
	script := machineRecords
	if !s.changesOverrides {
		script += overrideRecords
	}
	if !s.changesContainers {
		script += containerRecords
	}
	if !s.editsFiles {
		script += editedFiles
	}
	return script
}

// run runs a stage as a subtest, so that the later stages run even if it fails. No record may be lost and no edited
// file touched, and judgeCalls says which requests may fail. The status must report no problem at any time, and end with
// "all is well".
func (f *loadedFleet) run(s stage) {
	parent := f.T
	defer func() { f.T = parent }()
	parent.Run(s.name, func(t *testing.T) {
		f.T = t
		f.logf("the stage begins")
		defer f.judgeCalls()
		defer f.watchStatus(s)()
		before := make(map[*rentedMachine]string)
		for _, m := range f.machines() {
			before[m] = f.read(m, s.unchanged())
		}
		s.do()
		f.awaitAllIsWell()
		f.awaitTraffic()
		f.assertHeader(storedHeader, storedValue)
		for _, m := range f.machines() {
			if after := f.read(m, s.unchanged()); after != before[m] {
				t.Errorf("%s had:\n%s\nNow it has:\n%s", m.host, before[m], after)
			}
		}
	})
}

func (f *loadedFleet) machines() []*rentedMachine { return []*rentedMachine{f.web1, f.web2} }

func (f *loadedFleet) read(m *rentedMachine, script string) string {
	f.T.Helper()
	return m.sh("HOST=" + m.host + "\n" + script)
}

func (f *loadedFleet) awaitAllIsWell() {
	f.T.Helper()
	for _, m := range f.machines() {
		f.await("all is well on "+m.host, func() error {
			_, err := m.try(harness.Context(f.T), fmt.Sprintf(`rollcall status --server %s
				rollcall status --server %[1]s -o json | grep -q '"settled": true'`, m.host))
			return err
		})
	}
}

// allowsProblems reports whether the stage may cause the problems in this output of rollcall status.
func (s stage) allowsProblems(status string) bool {
	if s.turnsOff != nil {
		return !strings.Contains(status, "rollcall dismiss envoy") // An Envoy that has shut down is not dead.
	}
	return s.holdsRequests && onlyProblemIsHold.MatchString(status)
}

var onlyProblemIsHold = regexp.MustCompile(`(?m)^problem: shop\S* is down\n\n  shop: .*; requests will wait for up to `)

// watchStatus runs rollcall status every second on each machine, until the returned function is called. A problem fails
// the test unless the stage allows it. A server that does not answer does not, because the stages restart them.
func (f *loadedFleet) watchStatus(s stage) (stop func()) {
	t := f.T
	ctx, cancel := context.WithCancel(t.Context())
	var watchers sync.WaitGroup
	for _, m := range slices.DeleteFunc(f.machines(), func(m *rentedMachine) bool { return m == s.turnsOff }) {
		watchers.Go(func() {
			var hasLogged, hasFailed bool
			for ticks := time.Tick(time.Second); awaitTick(ctx, ticks); {
				out, _ := m.try(ctx, "rollcall status --server "+m.host+" || echo exit code $?")
				report := fmt.Sprintf("%s the status on %s reports:\n%s", time.Now().Format(time.TimeOnly), m.host, out)
				switch {
				case !strings.Contains(out, "exit code 5"):
					hasLogged, hasFailed = false, false
				case s.allowsProblems(out):
					if !hasLogged {
						t.Log(report)
					}
					hasLogged = true
				case !hasFailed:
					t.Error(report)
					hasFailed = true
				}
			}
		})
	}
	return func() {
		cancel()
		watchers.Wait()
	}
}

func (f *loadedFleet) shopAt(m *rentedMachine) siteAt {
	if m == f.web1 {
		return siteAt{"shop", publicWeb1}
	}
	return siteAt{"shop", publicWeb2}
}

// startOutsideCallers keeps requests in flight at both Envoys, on new connections and on one that stays open.
func (f *loadedFleet) startOutsideCallers() {
	f.outside, f.judged = make(map[callerID]*outsideCaller), make(map[callerID]int)
	pattern := callPattern{[]string{"/200ms"}, 100 * time.Millisecond, 20 * time.Second}
	for _, m := range f.machines() {
		at := f.shopAt(m)
		f.outside[callerID{m.host, "HTTPS, new connection"}] = f.startCallerWith(f.transportTo(at, pattern.patience), at, pattern)
		lasting := f.transportTo(at, pattern.patience)
		lasting.DisableKeepAlives, lasting.ForceAttemptHTTP2 = false, true
		f.T.Cleanup(lasting.CloseIdleConnections)
		f.outside[callerID{m.host, "HTTPS, HTTP/2"}] = f.startCallerWith(lasting, at, pattern)
	}
}

// startInsideCallers starts a container on each machine that calls cart and pay in four ways, also after a reboot.
func (f *loadedFleet) startInsideCallers() {
	f.onBothMachines(`docker run -d --restart unless-stopped -v /root/trace:/trace \
		--add-host cart:169.254.80.80 --add-host pay:169.254.80.80 my/calls /calls trace /trace/calls.json`)
	want := len(f.outside) + 4*len(f.machines())
	f.await("the containers have made each kind of call", func() error {
		if got := len(f.finishedCalls()); got != want {
			return fmt.Errorf("there are %d callers, want %d", got, want)
		}
		return nil
	})
}

// finishedCalls returns all calls of each caller, in the order in which they ended.
func (f *loadedFleet) finishedCalls() map[callerID][]finishedCall {
	calls := make(map[callerID][]finishedCall)
	for id, caller := range f.outside {
		caller.mu.Lock()
		calls[id] = slices.Clone(caller.calls)
		caller.mu.Unlock()
	}
	for _, m := range f.machines() {
		// The last line may be incomplete.
		for line := range strings.Lines(m.sh("[ ! -e trace/calls.json ] || sed '$d' trace/calls.json")) {
			var traced struct {
				Kind, Error string
				Sent, Ended time.Time
			}
			must.NoError(f.T, json.Unmarshal([]byte(line), &traced))
			call := finishedCall{sent: traced.Sent, ended: traced.Ended}
			if traced.Error != "" {
				call.err = errors.New(traced.Error)
			}
			id := callerID{m.host, "calls, " + traced.Kind}
			calls[id] = append(calls[id], call)
		}
	}
	return calls
}

// awaitTraffic waits until every caller has made further successful calls, so that a stage cannot pass without load.
func (f *loadedFleet) awaitTraffic() {
	f.T.Helper()
	start := time.Now()
	f.await("all callers succeed", func() error {
		for id, calls := range f.finishedCalls() {
			if len(successesSince(calls, start)) < 20 {
				return fmt.Errorf("%v has too few successes", id)
			}
		}
		return nil
	})
}

func successesSince(calls []finishedCall, start time.Time) []finishedCall {
	return slices.DeleteFunc(slices.Clone(calls), func(c finishedCall) bool { return c.err != nil || c.sent.Before(start) })
}

// interrupt runs stop, after which the machine's former Envoy must be gone. That machine's callers may fail from the
// start of stop until each has its first success afterwards.
func (f *loadedFleet) interrupt(m *rentedMachine, stop func()) {
	start := time.Now()
	defer func() { f.interruptions = append(f.interruptions, interruption{m.host, start, time.Now()}) }()
	stop()
}

// overlapsInterruption returns a function that reports whether a call of this caller overlaps an interruption of the
// machine whose Envoy it uses.
func (f *loadedFleet) overlapsInterruption(id callerID, calls []finishedCall) func(finishedCall) bool {
	var gaps []interruption
	for _, gap := range f.interruptions {
		if successes := successesSince(calls, gap.end); gap.host == id.host && len(successes) > 0 {
			gap.end = successes[0].ended
			gaps = append(gaps, gap)
		}
	}
	return func(c finishedCall) bool {
		return slices.ContainsFunc(gaps, func(gap interruption) bool { return c.ended.After(gap.start) && c.sent.Before(gap.end) })
	}
}

// maxFailuresAsClusterChanges is how many 503s a caller of shop may get in one stage. A change usually causes up to three.
const maxFailuresAsClusterChanges = 30

// changeCluster runs change, during which an Envoy may change shop's cluster.
func (f *loadedFleet) changeCluster(change func()) {
	const timeForWorkersToApply = time.Second
	start := time.Now()
	defer func() {
		f.clusterChanges = append(f.clusterChanges, period{start, time.Now().Add(timeForWorkersToApply)})
	}()
	change()
}

// failedAsClusterChanged reports whether a call got 503 while shop moved to another cluster, because any mixture of old and
// new resources fails closed.
func (f *loadedFleet) failedAsClusterChanged(c finishedCall) bool {
	overlaps := func(p period) bool { return c.ended.After(p.start) && c.sent.Before(p.end) }
	return slices.ContainsFunc(f.clusterChanges, overlaps) && errors.Is(c.err, statusError(http.StatusServiceUnavailable))
}

// judgeCalls logs the figures of the calls that have ended since the previous stage, and reports their failures. A call
// may fail only at the Envoy of a machine that reboots, or if it was sent to shop as its only copy closed its port or its
// cluster changed.
func (f *loadedFleet) judgeCalls() {
	all := f.finishedCalls()
	byName := func(a, b callerID) int { return strings.Compare(a.String(), b.String()) }
	for _, id := range slices.SortedFunc(maps.Keys(all), byName) {
		calls := all[id][f.judged[id]:]
		f.judged[id] = len(all[id])
		isInterrupted := f.overlapsInterruption(id, all[id])
		_, callsShop := f.outside[id]
		var failures []string
		var atReboot, atClose, atClusterChange int
		var slowest time.Duration
		for _, c := range calls {
			took := c.ended.Sub(c.sent).Round(time.Millisecond)
			switch {
			case c.err == nil:
				slowest = max(slowest, took)
			case isInterrupted(c):
				atReboot++
			case callsShop && c.sent.Sub(f.portClosed).Abs() <= closingMargin:
				atClose++
				f.T.Logf("%v: a request that was sent %v after the port closed failed: %v", id, c.sent.Sub(f.portClosed), c.err)
			case callsShop && f.failedAsClusterChanged(c) && atClusterChange < maxFailuresAsClusterChanges:
				atClusterChange++
				f.T.Logf("%v: a request got status 503 while shop's cluster changed", id)
			default:
				failures = append(failures, fmt.Sprintf("sent at %s, after %v: %v", c.sent.Format(time.StampMilli), took, c.err))
			}
		}
		f.T.Logf("%-32v %5d requests, %d failed, %d more while its machine rebooted, %d more as the port closed; slowest success %v",
			id, len(calls), len(failures), atReboot, atClose, slowest)
		if len(failures) > 0 {
			f.T.Errorf("the first failures of %v:\n%s", id, strings.Join(failures[:min(5, len(failures))], "\n"))
		}
	}
}
