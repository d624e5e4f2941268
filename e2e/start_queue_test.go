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

// startQueue lets tests begin while the machine has time for them. Many can wait side by side, but a few that compute
// fill it. More would then only slow each other down, until a step of 3 s takes longer than patience, and all the
// while their fleets gossip and check.
var startQueue = queue{begun: make(map[string]bool)}

const (
	perProcessor = 3 // so many tests always run, and so many threads that want to run make the machine full
	longestTurn  = 10 * time.Second
)

type queue struct {
	next sync.Mutex // held by the test that begins next

	mu    sync.Mutex
	begun map[string]bool // the names of tests that have not ended
}

// await returns when the test may begin: at once if it has begun, or the test that it is a part of.
func (q *queue) await(t *testing.T) {
	if q.has(t.Name()) {
		return
	}
	q.next.Lock()
	defer q.next.Unlock()
	most := perProcessor * runtime.NumCPU()
	for end := time.Now().Add(longestTurn); time.Now().Before(end); {
		if q.len() < most || runnable() < most {
			break
		}
	}
	q.begin(t)
}

// begin counts the test as one that runs, without waiting.
func (q *queue) begin(t *testing.T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.begun[t.Name()] = true
	t.Cleanup(func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.begun, t.Name())
	})
}

func (q *queue) has(name string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for begun := range q.begun {
		if strings.HasPrefix(name+"/", begun+"/") {
			return true
		}
	}
	return false
}

func (q *queue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.begun)
}

// runnable returns how many threads of this machine run or want to, on average over the next 100 ms; 0 if it does
// not say. The fourth field of /proc/loadavg has their number at one moment: proc_loadavg(5).
func runnable() int {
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
