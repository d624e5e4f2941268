package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// soak sets up a fleet, plays rounds until the time is over, and prints the results.
func soak(ctx context.Context, o options, dir string) (err error) {
	lab, err := newLab(ctx, dir)
	if err != nil {
		return err
	}
	f := &fleet{lab: lab, model: newModel(), instances: make(map[string]target), profile: o.profile}
	defer func() {
		if err != nil && ctx.Err() == nil {
			err = errors.Join(err, f.saveState(ctx))
		}
		err = errors.Join(err, lab.close())
	}()
	if err := f.setUp(ctx); err != nil {
		return fmt.Errorf("set up the fleet: %w", err)
	}
	if err := f.awaitRecovery(ctx); err != nil {
		return fmt.Errorf("before the first fault: %w", err)
	}
	if err := f.playRoutine(ctx); err != nil {
		return fmt.Errorf("during ordinary restarts, before the first fault: %w", err)
	}
	return f.playAndReport(ctx, o)
}

// playAndReport plays rounds with checkpoints in between, and prints the results even if a round has failed.
func (f *fleet) playAndReport(ctx context.Context, o options) error {
	var results []result
	var checkpoints []usage
	defer func() {
		printLosses(os.Stdout, results)
		printUsage(os.Stdout, checkpoints, results)
	}()
	schedule, began := newSchedule(o.seed, o.kinds), time.Now()
	for number := 1; number <= numCheckpoints; number++ {
		for time.Since(began) < o.duration/numCheckpoints*time.Duration(number) {
			r, err := f.playNextRound(ctx, schedule, len(results)+1)
			if err != nil {
				return err
			}
			results = append(results, r)
		}
		if o.duration < minRunForFlatness {
			continue
		}
		u, err := f.checkpoint(ctx, number)
		if err != nil {
			return fmt.Errorf("checkpoint %d: %w", number, err)
		}
		fmt.Printf("%s checkpoint %d: alone, %s has %s\n", time.Now().Format(time.TimeOnly), number, survivor, u)
		if u != nil {
			checkpoints = append(checkpoints, u)
		}
	}
	if checkpoints == nil {
		fmt.Printf("This run does not check for leaks, because that needs a -duration of %s and no -profile.\n",
			minRunForFlatness)
		return nil
	}
	return checkFlat(checkpoints)
}

// result describes a round that has passed.
type result struct {
	faults   []fault
	requests outcome
	recovery time.Duration // From the end of the last fault until the fleet matched the model, with any replacement.
	usage    usage         // The survivor's, after the round.
}

// playNextRound plays the schedule's next round, and prints it.
func (f *fleet) playNextRound(ctx context.Context, s *schedule, number int) (result, error) {
	faults := s.next(f.model)
	if len(faults) == 0 {
		return result{}, errors.New("none of the faults that -faults selects is possible now: select more")
	}
	fmt.Printf("%s round %d: %v\n", time.Now().Format(time.TimeOnly), number, faults)
	r, err := f.playRound(ctx, faults)
	if err == nil {
		r.usage, err = f.sampleUsage(ctx, fmt.Sprint("round-", number))
	}
	if err != nil {
		return r, fmt.Errorf("round %d, %v: %w", number, faults, err)
	}
	fmt.Printf("    recovered in %s, lost %d of %d requests; %s has %s\n",
		r.recovery.Round(time.Second), r.requests.lost, r.requests.sent, survivor, r.usage)
	return r, nil
}

// playRound applies faults under load, ends them, and waits until the fleet has recovered.
func (f *fleet) playRound(ctx context.Context, faults []fault) (result, error) {
	r := result{faults: faults}
	permitted := f.model.served()
	load := startLoad(ctx, f.lab)
	err := f.applyFaults(ctx, faults, permitted)
	if err == nil {
		healed := time.Now()
		err = f.recoverAndReplace(ctx)
		r.recovery = time.Since(healed)
	}
	r.requests = load.stop()
	if err != nil {
		return r, err
	}
	maps.Copy(permitted, f.model.served())
	return r, f.checkAnswers(r.requests, permitted)
}

// applyFaults begins the faults one after the other, and ends them in the same order. It adds the endpoints that may be
// served in between to permitted.
func (f *fleet) applyFaults(ctx context.Context, faults []fault, permitted map[target]uint32) error {
	var heals []healFunc
	for _, x := range faults {
		heal, err := f.inject(ctx, x)
		if err != nil {
			return fmt.Errorf("%s: %w", x.kind, err)
		}
		heals = append(heals, heal)
		f.model.apply(x)
		maps.Copy(permitted, f.model.served())
		if err := backoff.Sleep(ctx, x.hold); err != nil {
			return err
		}
	}
	for i, heal := range heals {
		if i > 0 { // What the first fault has disturbed starts to recover while the second is still active.
			if err := backoff.Sleep(ctx, faults[i].hold/2); err != nil {
				return err
			}
		}
		if err := heal(); err != nil {
			return fmt.Errorf("end %s: %w", faults[i].kind, err)
		}
	}
	return nil
}

// recoverAndReplace waits until the fleet matches the model. If machines were revoked or have lost their disk, it then
// replaces them and waits again. A revoked machine keeps running until then, so only the revocation can remove it.
func (f *fleet) recoverAndReplace(ctx context.Context) error {
	if err := f.awaitRecovery(ctx); err != nil || len(f.model.absent) == 0 {
		return err
	}
	for _, m := range slices.Sorted(maps.Keys(f.model.absent)) {
		if err := f.replace(ctx, m); err != nil {
			return fmt.Errorf("replace %s: %w", m, err)
		}
	}
	return f.awaitRecovery(ctx)
}

// checkAnswers returns an error if a request has reached an endpoint that should not have been served at any time in
// the round, for example because a server briefly forgot a drain.
func (f *fleet) checkAnswers(requests outcome, permitted map[target]uint32) error {
	var errs []error
	for id, count := range requests.answeredBy {
		if t := f.instances[id]; permitted[t] == 0 {
			errs = append(errs, fmt.Errorf("%s should have had no traffic, but answered %d requests", t, count))
		}
	}
	if len(requests.answeredBy) == 0 {
		errs = append(errs, errors.New("no request was answered"))
	}
	return errors.Join(errs...)
}
