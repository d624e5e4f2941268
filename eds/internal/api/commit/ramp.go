package commit

import (
	"context"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/api/warn"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
)

// Steering is a change to a running ramp.
type Steering struct {
	Ramp     override.Ramp
	Course   split.Course // The new course. It is ignored for a rollback.
	RollBack bool
	Reason   string
}

// Steer is the equivalent of Commit for the ramp of a service. It calls plan once no other EDS server is writing.
func (p *Pipeline) Steer(ctx context.Context, opts Options, service string, plan func() (Steering, error)) (Result, error) {
	keys := []override.Key{
		{Service: service, Endpoint: override.SplitKey},
		{Service: service, Endpoint: override.CourseKey},
		{Service: service, Endpoint: override.RollbackKey},
	}
	result, err := p.inTurn(ctx, opts, func() (Result, error) {
		result := Result{Keys: keys, Written: make([]override.Override, len(keys)), before: p.currentState()}
		s, err := plan()
		switch {
		case err != nil:
			return result, err
		case opts.DryRun:
			return result, p.previewSteering(ctx, s)
		default:
			return result, p.Overrides.ControlRamp(s.Ramp, s.RollBack, s.Course, opts.Actor, s.Reason)
		}
	})
	if err != nil {
		return Result{}, err
	}
	_, result.Revision = p.Overrides.Active()
	result.after, result.IsVisible = p.awaitState(ctx, result)
	result.Warnings = append(result.Warnings, warn.AboutOutages(result.after.Snap, result.after.FindAll(keys[:1]))...)
	return result, nil
}

// previewSteering returns a *DryRun that describes the service at the ramp's new step.
func (p *Pipeline) previewSteering(ctx context.Context, s Steering) error {
	steered := s.Ramp.Override
	steered.Step, steered.Finished = s.Course.Step, false
	if s.RollBack {
		steered.Step = split.RolledBack
	}
	active, _ := p.Overrides.Active()
	proposed := slices.Clone(active)
	if i := slices.IndexFunc(proposed, func(o override.Override) bool { return o.Key == steered.Key }); i >= 0 {
		proposed[i] = steered
	}
	before, after, err := p.Preview(ctx, proposed)
	if err != nil {
		return err
	}
	was, _ := before.Find(steered.Service)
	next, _ := after.Find(steered.Service)
	preview := p.previewService(was, next)
	preview.Split = next.Split.View()
	preview.Warnings = warn.AboutOutages(after, []override.Override{steered})
	return &DryRun{preview, &preview.Warnings}
}
