package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/fixtures"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	// sampleTopicVariable makes the test binary run one of sampleTopics instead of its tests. Its value is the topic's name.
	sampleTopicVariable = "ROLLCALL_E2E_SAMPLE_TOPIC"
	sampleLimit         = 2
	sampleHungAfter     = 2 * time.Second
)

func TestMain(m *testing.M) {
	if name := os.Getenv(sampleTopicVariable); name != "" {
		Fixtures = fixtures.Store{Dir: os.Getenv(fixtures.DirVariable)}
		schedule = newScheduler(Fixtures.Dir, Fixtures.Dir, 1)
		schedule.limit = sampleLimit
		if name == "hung" || name == "hung cleanup" {
			schedule.ordinaryHungAfter = sampleHungAfter
		}
		testing.Main(func(_, _ string) (bool, error) { return true, nil }, sampleTopics[name], nil, nil)
	}
	m.Run()
}

// runSampleTopic returns the output of a topic whose locks and fixtures are in dir.
func runSampleTopic(t *testing.T, dir, name string) (string, error) {
	topic := exec.CommandContext(t.Context(), must.Get(os.Executable())(t), "-test.parallel=100", "-test.timeout=2m")
	topic.Env = append(os.Environ(), sampleTopicVariable+"="+name, fixtures.DirVariable+"="+dir)
	out, err := topic.CombinedOutput()
	return string(out), err
}

func assertSampleTopicPasses(t *testing.T, dir, name string) {
	if out, err := runSampleTopic(t, dir, name); err != nil {
		t.Errorf("the topic %s failed: %v\n%s", name, err, out)
	}
}

// readWorkLog returns what recordWork has written.
func readWorkLog(dir string) string {
	log, _ := os.ReadFile(filepath.Join(dir, "log")) // It does not exist before the first work.
	return string(log)
}

func awaitWork(t *testing.T, dir, event string, times int) {
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	must.NoError(t, localfleet.Eventually(ctx, func(context.Context) error {
		if log := readWorkLog(dir); strings.Count(log, event) < times {
			return fmt.Errorf("want %s %d times in:\n%s", event, times, log)
		}
		return nil
	}))
}

var sampleTopics = map[string][]testing.InternalTest{
	"mixed": mixedTopic,
	"hung": {{Name: "Hangs", F: func(t *testing.T) {
		Parallel(t)
		Acquire(t, "sample")
		recordWork(t, "hung")
		<-t.Context().Done()
	}}},
	"hung cleanup": {{Name: "Parent", F: func(t *testing.T) {
		Parallel(t)
		t.Cleanup(func() { select {} })
		t.Run("waiting", func(t *testing.T) {
			Parallel(t)
			Acquire(t, "sample")
			recordWork(t, "waiting")
		})
		t.Run("quick", func(t *testing.T) {
			Parallel(t)
			recordWork(t, "quick")
		})
	}}},
	"long": {{Name: "TestLongWait", F: func(t *testing.T) {
		Parallel(t)
		recordWork(t, "long")
	}}},
	"ordinary": {{Name: "TestOrdinary", F: func(t *testing.T) {
		Parallel(t)
		recordWork(t, "ordinary")
	}}},
}

// mixedTopic has a test for each way to use the scheduler.
var mixedTopic = []testing.InternalTest{
	{Name: "Alone", F: func(t *testing.T) {
		Alone(t)
		recordWork(t, "alone")
	}},
	{Name: "Resource", F: func(t *testing.T) {
		Parallel(t)
		Acquire(t, "sample")
		recordWork(t, "resource")
	}},
	{Name: "First", F: func(t *testing.T) {
		ParallelFirst(t)
		recordWork(t, "first")
	}},
	{Name: "Build", F: func(t *testing.T) {
		Parallel(t)
		ReadFile(t, must.Get(Fixtures.Once(t.Context(), "sample", func(_ context.Context, dir string) (string, error) {
			recordWork(t, "build")
			path := filepath.Join(dir, "output")
			return path, os.WriteFile(path, nil, 0o600)
		}))(t))
	}},
	{Name: "Subtests", F: func(t *testing.T) {
		Parallel(t)
		for range 3 {
			t.Run("", func(t *testing.T) {
				Parallel(t)
				recordWork(t, "subtest")
			})
		}
	}},
}

// recordWork appends +kind and then -kind to the log that the topics share.
func recordWork(t *testing.T, kind string) {
	log := must.Get(os.OpenFile(filepath.Join(Fixtures.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))(t)
	defer log.Close()
	must.Get(fmt.Fprintln(log, "+"+kind))(t)
	time.Sleep(50 * time.Millisecond) // This gives a faulty scheduler time to start too much.
	must.Get(fmt.Fprintln(log, "-"+kind))(t)
}

func TestTopicsShareTheLimitTheResourcesAndTheBuilds(t *testing.T) {
	dir := t.TempDir()
	var topics sync.WaitGroup
	for range 3 {
		topics.Go(func() { assertSampleTopicPasses(t, dir, "mixed") })
	}
	topics.Wait()

	started, running, total := map[string]int{}, map[string]int{}, 0
	for event := range strings.FieldsSeq(readWorkLog(dir)) {
		kind, change := event[1:], -1
		if event[0] == '+' {
			started[kind]++
			change = 1
		}
		running[kind] += change
		total += change
		isDisturbed := running["alone"] > 0 && total > 1
		if total > sampleLimit || running["resource"] > 1 || isDisturbed {
			t.Errorf("these ran at the same time: %v", running)
		}
	}
	if got, want := fmt.Sprint(started), "map[alone:3 build:1 first:3 resource:3 subtest:9]"; got != want {
		t.Errorf("started %s, want %s", got, want)
	}
}

func TestHungTestIsReportedAndBlocksNoOtherTopic(t *testing.T) {
	dir := t.TempDir()
	var hung sync.WaitGroup
	defer hung.Wait()
	hung.Go(func() {
		if out, err := runSampleTopic(t, dir, "hung"); err == nil || !strings.Contains(out, "Hangs still runs after 2s") {
			t.Errorf("the hung topic returns %v, want an error that names the test:\n%s", err, out)
		}
	})
	awaitWork(t, dir, "+hung", 1)
	assertSampleTopicPasses(t, dir, "mixed") // It needs the hung test's resource, and the whole machine.
}

func TestParentCountsAsHungOnlyAfterItsLastSubtest(t *testing.T) {
	dir := t.TempDir()
	resource := must.Get(lockFile(filepath.Join(dir, "resource-sample"), syscall.LOCK_EX))(t)
	var topic sync.WaitGroup
	defer topic.Wait()
	defer resource.Close()
	topic.Go(func() {
		if out, err := runSampleTopic(t, dir, "hung cleanup"); err == nil || !strings.Contains(out, "Parent still runs") {
			t.Errorf("the topic returns %v, want an error that names the parent:\n%s", err, out)
		}
		if !strings.Contains(readWorkLog(dir), "-waiting") {
			t.Error("the topic was aborted while a subtest waited for a resource")
		}
	})
	awaitWork(t, dir, "-quick", 1)
	time.Sleep(sampleHungAfter + time.Second) // This gives a faulty scheduler time to abort the topic.
}

func TestLongTestGetsAFreeSlotBeforeAnOrdinaryTest(t *testing.T) {
	dir := t.TempDir()
	var topics sync.WaitGroup
	defer topics.Wait()
	var slots []*os.File
	for i := range sampleLimit {
		slots = append(slots, must.Get(lockFile(filepath.Join(dir, fmt.Sprint("slot-", i)), syscall.LOCK_EX))(t))
		defer slots[i].Close()
	}
	topics.Go(func() { assertSampleTopicPasses(t, dir, "long") })
	awaitQueued(t, dir, longTestsQueue)
	topics.Go(func() { assertSampleTopicPasses(t, dir, "ordinary") })
	awaitQueued(t, dir, newTestsQueue)

	slots[0].Close()
	topics.Wait()
	if got, want := readWorkLog(dir), "+long\n-long\n+ordinary\n-ordinary\n"; got != want {
		t.Errorf("the tests ran in the order %q, want %q", got, want)
	}
}

// awaitQueued waits until a test is next in line in a queue.
func awaitQueued(t *testing.T, dir, queue string) {
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	must.NoError(t, localfleet.Eventually(ctx, func(context.Context) error {
		lock, err := lockFile(filepath.Join(dir, queue), syscall.LOCK_SH|syscall.LOCK_NB)
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil
		}
		lock.Close()
		return errors.Join(fmt.Errorf("%s is empty", queue), err)
	}))
}

func TestOnlyATestThatRunsAloneWaitsForTheBackgroundJobs(t *testing.T) {
	dir := t.TempDir()
	jobs := must.Get(lockFile(filepath.Join(dir, "background-jobs"), syscall.LOCK_SH))(t)
	var topic sync.WaitGroup
	defer topic.Wait()
	defer jobs.Close()
	topic.Go(func() { assertSampleTopicPasses(t, dir, "mixed") })
	for event, times := range map[string]int{"-resource": 1, "-first": 1, "-build": 1, "-subtest": 3} {
		awaitWork(t, dir, event, times)
	}
	time.Sleep(200 * time.Millisecond) // This gives a faulty scheduler time to start the test.
	if strings.Contains(readWorkLog(dir), "+alone") {
		t.Error("the test ran alongside the background jobs")
	}
	jobs.Close()
	awaitWork(t, dir, "-alone", 1)
}

func TestOnlyFinishedRunsAreRemoved(t *testing.T) {
	base := t.TempDir()
	isKept := map[string]bool{
		runName(os.Getpid()):                 true,
		"locks-0123":                         true,
		fmt.Sprintf("run-%d-0", os.Getpid()): false, // An earlier process had the same ID.
		"run-99999999-1":                     false,
	}
	for name := range isKept {
		must.NoError(t, os.Mkdir(filepath.Join(base, name), 0o700))
	}
	removeFinishedRuns(base)
	for name, want := range isKept {
		if _, err := os.Stat(filepath.Join(base, name)); (err == nil) != want {
			t.Errorf("%s: stat returns %v, want kept=%t", name, err, want)
		}
	}
}
