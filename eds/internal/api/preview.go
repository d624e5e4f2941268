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

// dryRun is the error with which a dry run ends before anything is stored.
type dryRun struct {
	answer any
}

func (*dryRun) Error() string { return "the write is a dry run" }

// preview is the answer to a dry run about a service. client.Preview differs: it has the fields of all dry runs, and not
// dry_run.
type preview struct {
	DryRun  bool                    `json:"dry_run"`
	Service string                  `json:"service"`
	Served  client.BeforeAfter[int] `json:"served"`
	Of      int                     `json:"of"`
	Clients int                     `json:"clients"`          // that would receive a push
	Version string                  `json:"version,omitzero"` // of the assignment; absent while no client asks for it
	override.SettingsChange
	Split *client.Shared       `json:"split,omitempty"` // after a change of it
	Hosts []client.HostPreview `json:"hosts"`           // those that change, sorted by address

	Replaces *client.Override `json:"replaces,omitempty"`
}

// write makes edits in one transaction, under the terms of the request: a dry run ends with a
// *dryRun, and one that would leave too few endpoints with a problem. The edits are about one
// service, one route, or hosts of all services.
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

// decide returns the present Snapshot, and the one with these overrides.
func (a *api) decide(r *http.Request, inForce []override.Override) (before, after *registry.Snapshot, err error) {
	ctx, cancel := context.WithTimeout(r.Context(), visibleWithin)
	defer cancel()
	return a.Registry.Preview(ctx, inForce)
}

// judge compares the Snapshots before and after a write, which replaces what another operator has set, or nil.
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
		will.Name = about.Service // also where nothing is left of it
		p := a.previewOf(was, will)
		p.Replaces = replaced
		return &dryRun{p}
	}
	return nil
}

// decided is the overrides in force, sorted, and what follows from them.
type decided struct {
	inForce []override.Override
	snap    *registry.Snapshot
}

// replacedBy returns the first override of another operator that edits by actor end or change; nil without one.
func replacedBy(actor string, edits []override.Edit, before, after decided) *client.Override {
	for _, e := range edits {
		was, will := before.about(e.Key), after.about(e.Key)
		if was != nil && was.Actor != actor && (will == nil || will.Stamp != was.Stamp) {
			return new(viewOverride(*was))
		}
	}
	return nil
}

// about returns the override that counts for what a key is about: for an endpoint one by any of its names, or for all that are
// like it. It may be nil.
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

// changes previews each service that changes, sorted by name. It fails where one would have too few endpoints.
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

// differs reports whether clients of a service see a change.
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

// changedHosts compares what is served with what will be; both are by address. An endpoint
// whose share changes only since another one does is not listed.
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

// weights are those of a service's endpoints in service.
type weights struct {
	served []*registry.Endpoint
	sum    float64
	unit   float64 // the weight of one whose own is 1: 10 while some have but tenths of theirs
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
