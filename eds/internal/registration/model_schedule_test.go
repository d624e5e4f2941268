package registration_test

import (
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica/antientropy"
)

// This file makes a history depend only on its seed, although the servers run real goroutines. Virtual time advances
// only when all goroutines are blocked, so events at different instants cannot race. Each kind of event therefore has
// its own nanosecond in every microsecond, which is called its slot. Stamps have a resolution of a millisecond, so
// servers still make conflicting changes at what they take to be the same time.

// The model's own steps have slot 0.
const (
	sweepSlot     = 1 // A store expires leases.
	compareSlot   = 2 // A replicator starts its periodic comparison.
	diskSlot      = 3 // A store writes its registrations to disk.
	firstSendSlot = 4 // A message arrives. Each server sends in this slot plus its index.
)

// awaitSlot sleeps until the next occurrence of a slot.
func awaitSlot(slot int) {
	next := time.Now().Truncate(time.Microsecond).Add(time.Duration(slot))
	if !next.After(time.Now()) {
		next = next.Add(time.Microsecond)
	}
	time.Sleep(time.Until(next))
}

// stepTime is longer than it takes to save a request or to stop a server.
const stepTime = 5 * time.Millisecond

// step runs f, and returns exactly stepTime after it began.
func step(f func()) {
	end := time.Now().Add(stepTime)
	f()
	sleep(time.Until(end))
}

// sleep lets time pass, and waits for the servers' goroutines, so that the next step does not race with them.
func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// slottedDisk writes in diskSlot, which also keeps the timers that follow a write out of the other slots.
type slottedDisk struct{ *disk }

func (d slottedDisk) Update(f func(*bbolt.Tx) error) error {
	awaitSlot(diskSlot)
	return d.disk.Update(f)
}

// sortedEncoder makes the order of the records in a message independent of the iteration order of a map.
func sortedEncoder[R antientropy.Record](encode func([]R) ([]byte, error)) func([]R) ([]byte, error) {
	return func(records []R) ([]byte, error) {
		return encode(slices.SortedStableFunc(slices.Values(records), func(a, b R) int {
			idA, _ := a.Version()
			idB, _ := b.Version()
			return strings.Compare(idA, idB)
		}))
	}
}
