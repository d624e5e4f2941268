package loadstats

import (
	"math"
	"time"
)

// epochLength is the width of one bucket of a window. Results cover the current epoch and the previous one.
const epochLength = 5 * time.Second

// MaxEvidenceAge is the age of the oldest request that Evidence can reflect: two epochs, plus one Interval for the
// report and one until the evidence is read.
const MaxEvidenceAge = 2*epochLength + 2*Interval

// epoch returns the number of the current epoch.
func (t *Table) epoch(now time.Time) int32 { return int32(now.Sub(t.began) / epochLength) }

// window is a sliding window of two buckets, for the current and the previous epoch.
type window struct {
	epoch             int32
	current, previous tally
}

// tally counts completed requests, or the time that reports cover. Its fields are small because there are two tallies
// for each pair of endpoint and client.
type tally struct {
	done, failed  uint32
	coveredMillis uint32
}

func (c Count) tally() tally {
	return tally{done: uint32(min(c.Done, math.MaxUint32)), failed: uint32(min(c.Failed, math.MaxUint32))}
}

// sentTally counts the requests that got a connection. A gRPC client, which reports localities, counts no others.
func (c TargetCount) sentTally() tally {
	if !c.Addr.IsValid() {
		return Count{Done: c.Done}.tally()
	}
	return Count{Done: c.Issued}.tally()
}

func (a tally) plus(b tally) tally {
	return tally{a.done + b.done, a.failed + b.failed, a.coveredMillis + b.coveredMillis}
}

func (w *window) add(n tally, epoch int32) {
	*w = w.asOf(epoch)
	w.current = w.current.plus(n)
}

// asOf returns w as seen from the given epoch, with older buckets dropped. An epoch before w's own is treated as
// current, because a report with a slightly later time may have been processed first.
func (w window) asOf(epoch int32) window {
	switch {
	case epoch <= w.epoch:
		return w
	case epoch == w.epoch+1:
		return window{epoch: epoch, previous: w.current}
	default:
		return window{epoch: epoch}
	}
}

// isEmpty reports whether w has no counts left in the given epoch.
func (w window) isEmpty(epoch int32) bool { return w.asOf(epoch).sum() == tally{} }

func (w window) sum() tally { return w.current.plus(w.previous) }

// minExpectedFailures is how many failures the previous epoch's error rate must predict for the current epoch before a
// drop is significant.
const minExpectedFailures = 8

// sumUnlessRecovered is like sum, but leaves out the previous epoch if the error rate has since dropped to a quarter or
// less. That way an incident stops being reported soon after it ends.
func (w window) sumUnlessRecovered() tally {
	expected := float64(w.current.done) * float64(w.previous.failed) / float64(max(w.previous.done, 1))
	if expected >= minExpectedFailures && 4*float64(w.current.failed) <= expected {
		return w.current
	}
	return w.sum()
}
