package commit

import (
	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
)

// This file has the rules about the Snapshot that would result from a write. checkWrite applies them to a request for one
// service, and previewChanges to a selector or a file, so a new rule belongs in both. A preview is costly, so PlanEdits
// runs these checks only for the requests that need them. Add the new rule's condition there too.

// checkWrite compares the Snapshots before and after a write, and returns an error if the write must not be committed.
// That includes every dry run. replaced is another operator's override that the write replaces, or nil.
func (p *Pipeline) checkWrite(
	opts Options,
	key override.Key,
	before, after *registry.Snapshot,
	replaced *client.Override,
) error {
	if key.Kind() == override.KindRoute {
		if !opts.DryRun {
			return nil
		}
		preview := previewRoute(key.Route, before.RouteTable(), after.RouteTable(), replaced)
		return &DryRun{preview, &preview.Warnings}
	}
	if key.Kind() == override.KindSelection {
		return p.checkSelectionWrite(opts, key.Selection(), before, after, replaced)
	}
	was, _ := before.Find(key.Service)
	next, _ := after.Find(key.Service)
	if left, _ := next.Count(); left < opts.MinServed {
		return tooFewEndpointsError(left, key.Service, opts.MinServed)
	}
	if opts.KeepsGroups && next.Dropped() > was.Dropped() {
		return emptyGroupError(next)
	}
	if key.Kind() == override.KindSplit && next.Split != nil && next.Split.Imprecise {
		return unachievableSplitError(next.Split)
	}
	if opts.DryRun {
		next.Name = key.Service // The name is empty if the write removes the service.
		preview := p.previewService(was, next)
		preview.Replaces = replaced
		return &DryRun{preview, &preview.Warnings}
	}
	return nil
}

// checkSelectionWrite is the equivalent of checkWrite for an override by selector.
func (p *Pipeline) checkSelectionWrite(
	opts Options,
	selection override.Selection,
	before, after *registry.Snapshot,
	replaced *client.Override,
) error {
	changes, err := p.previewChanges(opts, before, after)
	if err != nil || !opts.DryRun {
		return err
	}
	_, total := after.CountSelected(selection)
	preview := &selectionPreview{
		DryRun:   true,
		Selector: selection,
		Total:    total,
		Changes:  changes,
		Replaces: replaced,
	}
	return &DryRun{preview, &preview.Warnings}
}

// previewChanges checks every service that changes, and fails if one would have too few endpoints or an unachievable
// split. For a dry run it returns their previews, sorted by name.
func (p *Pipeline) previewChanges(opts Options, before, after *registry.Snapshot) ([]*servicePreview, error) {
	list := []*servicePreview{}
	var firstErr error
	registry.ForEachChange(before.Services, after.Services, func(was, next *registry.Service) {
		if was == nil {
			was = &registry.Service{Name: next.Name}
		} else if next == nil {
			next = &registry.Service{Name: was.Name}
		}
		if !serviceChanged(was, next) {
			return
		}
		// A service that is already below the minimum is rejected only if it would lose more endpoints.
		served, _ := was.Count()
		if left, _ := next.Count(); left < min(opts.MinServed, served) && firstErr == nil {
			firstErr = tooFewEndpointsError(left, next.Name, opts.MinServed)
		}
		if opts.KeepsGroups && next.Dropped() > was.Dropped() && firstErr == nil {
			firstErr = emptyGroupError(*next)
		}
		hasNewSplit := splitStamp(was) != splitStamp(next) && next.Split != nil
		if hasNewSplit && next.Split.Imprecise && firstErr == nil {
			firstErr = unachievableSplitError(next.Split)
		}
		if opts.DryRun {
			list = append(list, p.previewService(*was, *next))
		}
	})
	return list, firstErr
}

func tooFewEndpointsError(left int, service string, keep int) error {
	return problem.Conflictf(
		"%d endpoints of service %q would be served after this: keep requires at least %d", left, service, keep)
}

func emptyGroupError(s registry.Service) error {
	return problem.Conflictf("requests to service %q would fail after this, because a group of its split would "+
		"have no endpoint in service: start another endpoint, or change the split first", s.Name)
}

// unachievableSplitError returns the problem for a split that endpoint weights cannot express. It reports the group
// that is furthest from its configured share.
func unachievableSplitError(s *registry.Split) error {
	worst, worstError := 0, split.Share(0)
	for i, g := range s.Override.Split.Groups {
		if off := max(g.Share, s.Shares[i]) - min(g.Share, s.Shares[i]); s.Served[i] > 0 && off >= worstError {
			worst, worstError = i, off
		}
	}
	return problem.Conflictf("%s would get %s of the requests, not %s: weights go from 1 to 65535; "+
		"use fewer endpoints in it, or another share",
		s.Override.Split.GroupName(worst), s.Shares[worst], s.Override.Split.Groups[worst].Share)
}

// requireServices returns an error if a target service does not exist, unless the request has ahead=true.
func (p *Pipeline) requireServices(opts Options) error {
	if opts.Ahead {
		return nil
	}
	for _, t := range opts.RequiredServices {
		if _, err := p.RequireService(t.Service); err != nil {
			return err
		}
	}
	return nil
}
