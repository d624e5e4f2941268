package e2e

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

// startQueue delays the start of tests while the machine is overloaded. Most tests mainly wait, so many can run in
// parallel, but a few CPU-bound ones saturate the machine. Starting more would slow them all down until a 3-second step
// exceeds waitTimeout, because every running fleet also keeps gossiping and checking health. The queue matters when
// -parallel allows more than testsPerCPU tests for each CPU.
var startQueue = testQueue{running: make(map[string]bool)}

const (
	// This many tests per CPU may always run. The same number of runnable threads per CPU counts as overload.
	testsPerCPU  = 3
	maxQueueWait = 10 * time.Second
)

type testQueue struct {
	next sync.Mutex // Held by the test that is next to start.

	mu      sync.Mutex
	running map[string]bool // Names of the tests that have started and not finished.
}

// await blocks until the test may start, but no longer than maxQueueWait once it is next in line. It returns
// immediately if the test or one of its parents has already started.
func (q *testQueue) await(t *testing.T) {
	if q.isRunning(t.Name()) {
		return
	}
	q.next.Lock()
	defer q.next.Unlock()
	limit := testsPerCPU * runtime.NumCPU()
	for end := time.Now().Add(maxQueueWait); time.Now().Before(end); {
		if q.len() < limit || runnableThreads() < limit {
			break
		}
	}
	q.begin(t)
}

// begin records the test as running, without waiting.
func (q *testQueue) begin(t *testing.T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running[t.Name()] = true
	t.Cleanup(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.running, t.Name())
	})
}

func (q *testQueue) isRunning(name string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for begun := range q.running {
		if strings.HasPrefix(name+"/", begun+"/") {
			return true
		}
	}
	return false
}

func (q *testQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.running)
}

// runnableThreads returns the number of runnable threads on this machine, averaged over the next 100 ms, or 0 if it is
// unavailable. It samples the fourth field of /proc/loadavg; see proc_loadavg(5).
func runnableThreads() int {
	const samples = 5
	sum := 0
	for range samples {
		time.Sleep(20 * time.Millisecond) // The samples are spread over 100 ms.
		var load float64
		var n int
		line, _ := os.ReadFile("/proc/loadavg")
		_, _ = fmt.Sscanf(string(line), "%f %f %f %d/", &load, &load, &load, &n)
		sum += n
	}
	return sum / samples
}
