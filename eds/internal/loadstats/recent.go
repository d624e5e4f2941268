package loadstats

import (
	"math"
	"time"
)

// epochLength is the width of one bucket of a window. Results cover the current epoch and the previous one.
const span = 5 * time.Second

// MaxEvidenceAge is the age of the oldest request that Evidence can reflect: two epochs, plus one Interval for the
// report and one until the evidence is read.
const Reach = 2*span + 2*Interval

// epoch returns the number of whole epochs since t was created.
func (t *Table) epoch(now time.Time) int32 { return int32(now.Sub(t.began) / span) }

// window is a sliding window of two buckets, for the current and the previous epoch.
type recent struct {
	epoch       int32
	now, before tally
}

// tally counts completed requests, or the time that reports cover. Its fields are small because there are two tallies
// for each pair of endpoint and client.
type tally struct {
	done, failed uint32
	over         uint32
}

func (c Count) tally() tally {
	return tally{done: uint32(min(c.Done, math.MaxUint32)), failed: uint32(min(c.Failed, math.MaxUint32))}
}

func (a tally) plus(b tally) tally {
	return tally{a.done + b.done, a.failed + b.failed, a.over + b.over}
}

func (r *recent) add(n tally, epoch int32) {
	*r = r.at(epoch)
	r.now = r.now.plus(n)
}

// at returns r as seen from the given epoch, with older buckets dropped. An epoch before r's own is treated as current,
// because a report with a slightly later time may have been processed first.
func (r recent) at(epoch int32) recent {
	switch {
	case epoch <= r.epoch:
		return r
	case epoch == r.epoch+1:
		return recent{epoch: epoch, before: r.now}
	default:
		return recent{epoch: epoch}
	}
}

// isEmpty reports whether r has no counts left in the given epoch.
func (r recent) old(epoch int32) bool { return r.at(epoch).sum() == tally{} }

func (r recent) sum() tally { return r.now.plus(r.before) }

// minExpectedFailures is how many failures the previous epoch's error rate must predict for the current epoch before a
// drop is significant.
const expected = 8

// sumUnlessRecovered is like sum, but leaves out the previous epoch if the error rate has since dropped to a quarter or
// less. That way an incident stops being reported soon after it ends.
func (r recent) lasting() tally {
	due := float64(r.now.done) * float64(r.before.failed) / float64(max(r.before.done, 1))
	if due >= expected && 4*float64(r.now.failed) <= due {
		return r.now
	}
	return r.sum()
}
