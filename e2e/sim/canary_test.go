package sim

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// This file holds the splits and ramps of a release, and what the manual says about them (docs/releases.md).

// rampShares are the percentages of every ramp's steps.
var rampShares = []float64{10, 50, 100}

const (
	rampStepTime = 8 * time.Second
	// finishTime is how long a ramp must have had 100%, with no other endpoint registered, before it finishes.
	finishTime = 10 * time.Minute
)

// canary is a split without overflow that gives one version of splitService a share.
type canary struct {
	version string
	isRamp  bool
	percent float64 // Only for a fixed split.
	against string  // The version that gets the remainder. If it is empty, all other versions do.

	progress rampProgress // As the first server last reported it.
	// rollbackHadTarget means that a healthy endpoint could take over in the round in which the ramp was rolled back.
	rollbackHadTarget bool
	// isRolledBack means that the fleet has converged after a rollback.
	isRolledBack bool
}

// rampProgress is the part of a service's JSON that describes its ramp.
type rampProgress struct {
	State    string `json:"state"`
	Step     int    `json:"step"`
	Actor    string `json:"actor"`
	Finished bool   `json:"finished"`
}

func (p rampProgress) isBack() bool { return p.State == "back" }

func (p rampProgress) isAutomatic() bool { return p.Actor == "rollcall" }

func (c *canary) String() string {
	switch {
	case c.isRamp:
		return "a ramp to version " + c.version
	case c.against != "":
		return fmt.Sprintf("%v%% for version %s against version %s", c.percent, c.version, c.against)
	default:
		return fmt.Sprintf("%v%% for version %s", c.percent, c.version)
	}
}

func (c *canary) split() client.Split {
	s := client.Split{Tag: "version", Shares: map[string]float64{c.version: c.percent}}
	switch {
	case c.isRamp:
		s.Shares[c.version], s.Rest = 100, new(0.0)
		s.AbortOn = []string{"endpoint", "errors", "guard", "nack"}
		for _, share := range rampShares {
			s.Ramp = append(s.Ramp, client.Step{Share: share, For: rampStepTime.String()})
		}
		s.Ramp[len(s.Ramp)-1].For = ""
	case c.against != "":
		s.Shares[c.against] = 100 - c.percent
	default:
		s.Rest = new(100 - c.percent)
	}
	return s
}

// canaryRecord has the description of a canary as its value, and stores that as the override's reason.
func canaryRecord(canaries map[string]*canary) *record {
	path := "/edsservice/" + splitService + "/split?"
	return &record{
		name: "the split of " + splitService,
		request: func(description string) request {
			if description == absent {
				return request{method: http.MethodDelete, path: path}
			}
			query := "reason=" + url.QueryEscape(description)
			return request{method: http.MethodPut, path: path + query, body: canaries[description].split()}
		},
		read:      func(o client.Override) (string, bool) { return o.Reason, o.Split != nil },
		isApplied: isCheckedByComparison,
	}
}

// isCheckedByComparison is record.isApplied for an override whose effect depends on the endpoints' health. Its effect is
// checked by compareEndpoints, and the operator does not wait for it.
func isCheckedByComparison(*envoy, string) bool { return true }

func (w *world) setCanary(c *canary) {
	w.operator.canaries[c.String()] = c
	w.setRecord(w.operator.split, c.String(), false)
}

// steerRamp sends "go" or "back". Like a script, it does not mind if the ramp is gone or has been rolled back.
func (w *world) steerRamp(action string) {
	path := "/edsservice/" + splitService + "/split"
	_, err := w.operate(request{method: http.MethodPatch, path: path, body: object{"ramp": action}})
	w.tracef("the operator sends %q to the ramp: %s", action, outcome(err))
}

// canaryIn returns the canary that applies to a service, given the values of the records. It is nil if there is none,
// or if its ramp has finished.
func (w *world) canaryIn(values map[*record]string, service string) *canary {
	c := w.operator.canaries[values[w.operator.split]]
	if c == nil || service != splitService || c.progress.Finished {
		return nil
	}
	return c
}

// settledCanary returns the canary that was stored when the fleet last converged, or nil.
func (w *world) settledCanary() *canary { return w.operator.canaries[w.operator.split.settled] }

// readProgress asks the first server how far a ramp has come. The other servers must serve the endpoints that follow
// from its answer.
func (w *world) readProgress(c *canary) error {
	var answer struct {
		Split struct {
			Ramp *rampProgress `json:"ramp"`
		} `json:"split"`
	}
	if err := w.ask(w.servers[0], "/edsservice/"+splitService, &answer); err != nil {
		return err
	}
	next := answer.Split.Ramp
	if next == nil {
		return fmt.Errorf("%s has no ramp", splitService)
	}
	if next.isBack() && !c.progress.isBack() {
		c.rollbackHadTarget = slices.ContainsFunc(w.apps, func(a *app) bool {
			hasRunInRound := a.isRunning() || !a.process.endedAt.Before(w.round.beganAt)
			return a.service == splitService && a.version != c.version && hasRunInRound && !w.staysDrained(a)
		})
	}
	if *next != c.progress {
		w.tracef("%s is at %+v", c, *next)
	}
	c.progress = *next
	return nil
}

// share returns the percentage that the canary's version has now.
func (c *canary) share() float64 {
	switch {
	case !c.isRamp:
		return c.percent
	case c.progress.isBack():
		return 0
	default:
		return rampShares[max(c.progress.Step, 1)-1]
	}
}

func (c *canary) isRampAtWhole() bool { return c.isRamp && c.share() == 100 }

func (c *canary) isInGroup(a *app) bool { return a.version == c.version }

func (c *canary) isInOtherGroup(a *app) bool {
	return !c.isInGroup(a) && (c.against == "" || a.version == c.against)
}

// serves reports whether one of the candidates, which are the service's healthy and undrained endpoints, gets requests.
func (c *canary) serves(a *app, candidates []*app) bool {
	if c.isInGroup(a) {
		return c.share() > 0
	}
	standsIn := c.isRampAtWhole() && !slices.ContainsFunc(candidates, c.isInGroup)
	return c.isInOtherGroup(a) && (c.share() < 100 || standsIn)
}

// missingShare returns the percentage of the groups that have none of the candidates.
func (c *canary) missingShare(candidates []*app) (missing float64) {
	if !slices.ContainsFunc(candidates, c.isInGroup) {
		missing += c.share()
	}
	if !slices.ContainsFunc(candidates, c.isInOtherGroup) {
		missing += 100 - c.share()
	}
	return missing
}

// failsRequests reports whether the split orders requests to fail. An empty group's requests go to the others if those
// have the majority of the shares, or are the rest of a ramp.
func (c *canary) failsRequests(candidates []*app) bool {
	if c.isRamp && slices.ContainsFunc(candidates, c.isInOtherGroup) {
		return false
	}
	return c.missingShare(candidates) >= 50
}

// mayKeepOut reports whether the split can take an application out of service in this round. A ramp can do that to any,
// because it ends at 0% or at 100%.
func (c *canary) mayKeepOut(a *app) bool {
	if c.isRamp {
		return !c.progress.Finished
	}
	return !c.serves(a, nil)
}

// describeState returns a phrase for the summary.
func (c *canary) describeState() string {
	switch {
	case !c.isRamp:
		return "fixed"
	case c.progress.Finished:
		return "finished"
	case c.progress.isBack() && c.progress.isAutomatic():
		return "rolled back automatically"
	case c.progress.isBack():
		return "rolled back by hand"
	default:
		return c.progress.State
	}
}
