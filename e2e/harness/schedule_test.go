package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

const (
	// sampleTopicVariable makes the test binary run sampleTopic instead of its tests. Its value is the shared directory.
	sampleTopicVariable = "ROLLCALL_E2E_SAMPLE_TOPIC"
	sampleLimit         = 2
)

func TestMain(m *testing.M) {
	if runDir = os.Getenv(sampleTopicVariable); runDir != "" {
		schedule = newScheduler(runDir, sampleLimit)
		testing.Main(func(_, _ string) (bool, error) { return true, nil }, sampleTopic, nil, nil)
	}
	m.Run()
}

// sampleTopic has a test for each way to use the scheduler.
var sampleTopic = []testing.InternalTest{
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
		ReadFile(t, must.Get(BuildOnce("sample", func(dir string) (string, error) {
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
	log := must.Get(os.OpenFile(filepath.Join(runDir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))(t)
	defer log.Close()
	must.Get(fmt.Fprintln(log, "+"+kind))(t)
	time.Sleep(50 * time.Millisecond) // This gives a faulty scheduler time to start too much.
	must.Get(fmt.Fprintln(log, "-"+kind))(t)
}

func TestTopicsShareTheLimitTheResourcesAndTheBuilds(t *testing.T) {
	dir, self := t.TempDir(), must.Get(os.Executable())(t)
	var topics sync.WaitGroup
	for range 3 {
		topics.Go(func() {
			topic := exec.CommandContext(t.Context(), self, "-test.parallel=100", "-test.timeout=1m")
			topic.Env = append(os.Environ(), sampleTopicVariable+"="+dir)
			if out, err := topic.CombinedOutput(); err != nil {
				t.Errorf("a topic failed: %v\n%s", err, out)
			}
		})
	}
	topics.Wait()

	started, running, total := map[string]int{}, map[string]int{}, 0
	for event := range strings.FieldsSeq(string(ReadFile(t, filepath.Join(dir, "log")))) {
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
