package api

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// dryRunResult carries the response to a dry run. It is returned as an error to abort the transaction before anything
// is stored, and handleErrors sends it with status 200.
type dryRun struct {
	answer any
}

func (*dryRun) Error() string { return "the write is a dry run" }

// servicePreview is the response to a dry run that affects one service. Clients decode it as a client.Preview, which
// has the fields of every kind of dry run except dry_run itself.
type preview struct {
	DryRun  bool                    `json:"dry_run"`
	Service string                  `json:"service"`
	Served  client.BeforeAfter[int] `json:"served"`
	Of      int                     `json:"of"`
	Clients int                     `json:"clients"` // The number of clients that would receive an update.
	// The assignment's version. Absent if no client subscribes.
	Version string `json:"version,omitzero"`
	override.SettingsChange
	Split *client.Shared       `json:"split,omitempty"` // The resulting split, if it changes.
	Hosts []client.HostPreview `json:"hosts"`           // The endpoints that change, sorted by address.

	Replaces *client.Override `json:"replaces,omitempty"`
}

// commitEdits applies edits to the overrides in one transaction, honoring the request's options. A dry run returns a
// *dryRunResult, and a write that would leave too few endpoints returns a problem. The edits must all concern one
// service, one route or one selector.
func (a *api) write(r *http.Request, t terms, edits ...override.Edit) ([]override.Override, uint64, error) {
	if !t.dryRun && t.keep == 0 && edits[0].Key.Kind() != override.OfSplit {
		return a.Overrides.EditAll(edits, nil)
	}
	return a.Overrides.EditAll(edits, func(inForce []override.Override) error {
		before, after, err := a.decide(r, inForce)
		if err != nil {
			return err
		}
		var replaced *client.Override
		if t.dryRun {
			now, _ := a.Overrides.InForce()
			replaced = replacedBy(t.actor, edits, decided{now, before}, decided{inForce, after})
		}
		return a.judge(t, edits[0].Key, before, after, replaced)
	})
}

// previewSnapshots returns the current Snapshot, and the Snapshot that would result from the given overrides.
func (a *api) decide(r *http.Request, inForce []override.Override) (before, after *registry.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), visibleWithin)
	defer cancel()
	return a.Registry.Preview(ctx, inForce)
}

// checkWrite compares the Snapshots before and after a write, and returns an error if the write must not be committed.
// That includes every dry run. replaced is another operator's override that the write replaces, or nil.
func (a *api) judge(t terms, about override.Key, before, after *registry.Snapshot, replaced *client.Override) error {
	if about.Kind() == override.OfRoute {
		if !t.dryRun {
			return nil
		}
		return &dryRun{previewRoute(about.Route, tableOf(before), tableOf(after), replaced)}
	}
	if about.Kind() == override.OfSelection {
		return a.judgeSelected(t, about.Selection(), before, after, replaced)
	}
	was, _ := before.Find(about.Service)
	will, _ := after.Find(about.Service)
	if left, _ := will.Count(); left < t.keep {
		return tooFew(left, about.Service, t.keep)
	}
	if about.Kind() == override.OfSplit && will.Split != nil && will.Split.Off {
		return unreachable(will.Split)
	}
	if t.dryRun {
		will.Name = about.Service // The name is empty if the write removes the service.
		p := a.previewOf(was, will)
		p.Replaces = replaced
		return &dryRun{p}
	}
	return nil
}

// overrideState is a sorted set of active overrides and the Snapshot that results from them.
type decided struct {
	inForce []override.Override
	snap    *registry.Snapshot
}

// findReplacedOverride returns the first override by another operator that actor's edits change or revoke, or nil.
func replacedBy(actor string, edits []override.Edit, before, after decided) *client.Override {
	for _, e := range edits {
		was, will := before.about(e.Key), after.about(e.Key)
		if was != nil && was.Actor != actor && (will == nil || will.Stamp != was.Stamp) {
			return new(viewOverride(*was))
		}
	}
	return nil
}

// effectiveOverride returns the override that applies to the target of k, or nil. For an endpoint, that may be an
// override by address, by process ID or by selector.
func (d decided) about(k override.Key) *override.Override {
	if k.Kind() == override.OfEndpoint {
		s, _ := d.snap.Find(k.Service)
		for _, h := range s.Endpoints {
			if h.Addr.String() == k.Endpoint || h.IDText() == k.Endpoint {
				return h.Override
			}
		}
	}
	if i, found := slices.BinarySearchFunc(d.inForce, k, func(o override.Override, k override.Key) int { return o.Compare(k) }); found {
		return &d.inForce[i]
	}
	return nil
}

// previewChanges checks every service that changes, and fails if one would have too few endpoints or an unachievable
// split. For a dry run it returns their previews, sorted by name.
func (a *api) changes(t terms, before, after *registry.Snapshot) ([]*preview, error) {
	list := []*preview{}
	var refused error
	slicediff.Sorted(before.Services, after.Services, byName, func(was, will *registry.Service) {
		if was == nil {
			was = &registry.Service{Name: will.Name}
		} else if will == nil {
			will = &registry.Service{Name: was.Name}
		}
		if !differs(was, will) {
			return
		}
		served, _ := was.Count()
		if left, _ := will.Count(); left < min(t.keep, served) && refused == nil {
			refused = tooFew(left, will.Name, t.keep)
		}
		if splitOf(was) != splitOf(will) && will.Split != nil && will.Split.Off && refused == nil {
			refused = unreachable(will.Split)
		}
		if t.dryRun {
			list = append(list, a.previewOf(*was, *will))
		}
	})
	return list, refused
}

// serviceChanged reports whether clients would see a difference between the two states of a service.
func differs(was, will *registry.Service) bool {
	return len(changedHosts(was, will)) > 0 || settingsOf(was) != settingsOf(will) || splitOf(was) != splitOf(will)
}

func splitOf(s *registry.Service) (by replica.Stamp) {
	if s.Split != nil {
		by = s.Split.Override.Stamp
	}
	return by
}

func tooFew(left int, service string, keep int) error {
	return problemf(http.StatusConflict, "%d endpoints of service %q would be served after this: want at least %d, as keep says", left, service, keep)
}

func byName(a, b *registry.Service) int { return strings.Compare(a.Name, b.Name) }

func (a *api) previewOf(was, will registry.Service) *preview {
	p := &preview{DryRun: true, Service: will.Name, Hosts: changedHosts(&was, &will)}
	p.Served.Before, _ = was.Count()
	p.Served.After, p.Of = will.Count()
	p.Version, p.Clients = a.Preview(will)
	p.SettingsChange = settingsOf(&was).Change(settingsOf(&will))
	if was.Split == nil || will.Split == nil || was.Split.Override.Stamp != will.Split.Override.Stamp || will.Dropped() > was.Dropped() {
		p.Split = viewSplit(will.Split)
	}
	return p
}

// changedHosts compares the served endpoints of two states of a service, by address. It omits endpoints whose share of
// traffic changes only as a side effect of other endpoints changing.
func changedHosts(was, will *registry.Service) []client.HostPreview {
	changed, before, after := []client.HostPreview{}, weighed(was), weighed(will)
	byAddr := func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) }
	slicediff.Shared(before.served, after.served, byAddr, func(a, b *registry.Endpoint) {
		v := client.HostPreview{Served: client.BeforeAfter[bool]{Before: a != nil, After: b != nil}}
		if a != nil {
			v.Host, v.Share.Before = a.Addr.String(), float64(a.Weight)/before.sum
		}
		if b != nil {
			v.Host, v.Share.After = b.Addr.String(), float64(b.Weight)/after.sum
		}
		if a != nil && b != nil {
			same := *b
			same.Weight = a.Weight
			if a.SameForClients(&same) && (float64(a.Weight)/before.unit == float64(b.Weight)/after.unit || v.Share.Before == v.Share.After) {
				return
			}
		}
		changed = append(changed, v)
	})
	return changed
}

// servedWeights holds the weights of a service's served endpoints.
type weights struct {
	served []*registry.Endpoint
	sum    float64
	// The effective weight that corresponds to a configured weight of 1. It is 10 when warm-up scales weights to
	// tenths.
	unit float64
}

func weighed(s *registry.Service) weights {
	w, tenths := weights{served: s.Served(), unit: 1}, s.Warmup > 0
	for _, h := range w.served {
		w.sum += float64(h.Weight)
		tenths = tenths || h.Warmth > 0
	}
	if tenths {
		w.unit = 10
	}
	return w
}
