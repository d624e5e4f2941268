package split

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// The bounds of a ramp.
const (
	MaxSteps = 50
	maxFor   = 30 * 24 * time.Hour // of all steps
)

// What a ramp may be taken back for.
const (
	AbortGuard    = "guard"    // the guard keeps endpoints of the service
	AbortEndpoint = "endpoint" // one of the group is dead or failing
	AbortNACK     = "nack"     // a client refuses an update of the service
	AbortErrors   = "errors"   // requests to the group fail
)

// Aborts returns everything that a ramp may be taken back for.
func Aborts() []string { return []string{AbortGuard, AbortEndpoint, AbortNACK, AbortErrors} }

// Ramp gives the first group of a Split its share step by step.
type Ramp struct {
	Steps     []Step
	AbortOn   []string
	MaxErrors Share // of the group's requests, for AbortErrors
}

// DefaultMaxErrors is the share of requests that may fail unless an operator says otherwise.
const DefaultMaxErrors Share = 5_000

// Requests are how many requests a group had, and how many of them failed.
type Requests struct{ Done, Failed uint64 }

// Plus returns r and some more.
func (r Requests) Plus(done, failed uint64) Requests {
	return Requests{r.Done + done, r.Failed + failed}
}

// What chance explains: four failures, and three standard deviations more than is allowed.
const (
	fewErrors  = 5
	deviations = 3
)

// Fails reports whether a group fails more often than r allows, by more than chance explains, and twice as
// often as the others, which may suffer from something else. The more requests fail, the fewer it takes to say so.
func (r *Ramp) Fails(group, others Requests) bool {
	allowed := float64(group.Done) * float64(r.MaxErrors) / float64(Whole)
	return group.Failed >= fewErrors && float64(group.Failed) > allowed+deviations*math.Sqrt(allowed) &&
		float64(group.Failed)*float64(others.Done) >= 2*float64(others.Failed)*float64(group.Done) // of months
}

// Step is a share, and for how long the group has it. The last one has it for good.
type Step struct {
	Share Share
	For   time.Duration // 0 for the last one
}

// Back is the step of a ramp that was taken back: the group has no share.
const Back = -1

func (s *Split) checkRamp() error {
	r := s.Ramp
	if r == nil {
		return nil
	}
	if len(s.Groups) != 2 || s.Groups[0].Rest || !s.Groups[1].Rest {
		return errors.New("a ramp is for one group and the rest")
	}
	if len(r.Steps) < 2 || len(r.Steps) > MaxSteps {
		return fmt.Errorf("the ramp has %d steps: want 2 to %d", len(r.Steps), MaxSteps)
	}
	total, last := time.Duration(0), len(r.Steps)-1
	for i, step := range r.Steps {
		switch {
		case step.Share > Whole:
			return fmt.Errorf("step %d of the ramp has %s: want at most 100 %%", i+1, step.Share)
		case (step.For > 0) != (i < last) || step.For > maxFor:
			return errors.New("each step of a ramp but the last wants a duration, such as 5%/10m")
		}
		total += step.For
	}
	if total > maxFor {
		return fmt.Errorf("the ramp takes %s: want at most %s", total, maxFor)
	}
	if s.Groups[0].Share != r.Steps[last].Share {
		return fmt.Errorf("the share of %s is %s: want that of the last step, %s", s.Name(0), s.Groups[0].Share, r.Steps[last].Share)
	}
	if r.MaxErrors > Whole {
		return fmt.Errorf("max_errors is %s: want at most 100 %%", r.MaxErrors)
	}
	for _, on := range r.AbortOn {
		if !slices.Contains(Aborts(), on) {
			return fmt.Errorf("abort_on has %q: want %s", on, strings.Join(Aborts(), ", "))
		}
	}
	return nil
}

// At returns s as it is at a step of its ramp; s itself without one.
func (s *Split) At(step int) *Split {
	if s.Ramp == nil {
		return s
	}
	share := Share(0)
	if step != Back {
		share = s.Ramp.Steps[min(step, len(s.Ramp.Steps)-1)].Share
	}
	at := *s
	at.Groups = []Group{{Value: s.Groups[0].Value, Share: share}, {Rest: true, Share: Whole - share}}
	return &at
}

// Course is how far a ramp was when an operator, or an EDS server, changed its course last. The
// zero value is that of a ramp that was just made.
type Course struct {
	Step   int           `json:"Step"`
	At     time.Duration `json:"At"` // since the ramp was made
	Paused bool          `json:"Paused"`
}

// Due returns which step is due so long after the ramp was made, and since when.
func (r *Ramp) Due(c Course, elapsed time.Duration) (step int, since time.Duration) {
	step, since = c.Step, c.At
	for !c.Paused && step < len(r.Steps)-1 && elapsed-since >= r.Steps[step].For {
		since += r.Steps[step].For
		step++
	}
	return step, since
}
