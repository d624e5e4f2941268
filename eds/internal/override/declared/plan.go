// Package declared compares the overrides that an owner declares in a file with those that exist,
// and plans what has to change: only what the owner has, and nothing that another actor did later.
// It is pure.
package declared

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// Action is what a Step does.
type Action string

// The actions of a Step.
const (
	Create Action = "create"
	Change Action = "change"
	Revoke Action = "revoke"
	Take   Action = "take" // the override stays as it is, and the owner has it
)

// Mode is what becomes of overrides that others have.
type Mode int

// The modes.
const (
	Apply  Mode = iota // those that differ from the file are conflicts
	Force              // the owner takes all that the file names, and changes those that differ
	Import             // the owner takes those that are as in the file; nothing else changes
)

// Input is what a Plan is made of.
type Input struct {
	Owner   string
	Mode    Mode
	Wanted  []override.Override                    // sorted by key
	InForce []override.Override                    // sorted by key
	Newest  func(k override.Key) override.Override // in force or not; for keys that are not in force
}

// Step is a change of one override.
type Step struct {
	Action Action
	Before override.Override // zero with Create, unless another actor has revoked it
	After  override.Override // zero with Revoke
}

// Key is what s changes.
func (s Step) Key() override.Key {
	if s.Action == Revoke {
		return s.Before.Key
	}
	return s.After.Key
}

// Plan is what has to change.
type Plan struct {
	Steps     []Step
	Conflicts []Step // what another actor changed or revoked, and the file has otherwise
	Left      []Step // with Import, what is not as in the file
	Same      int    // overrides that are as in the file
	Owned     int    // overrides that the owner has
}

// New plans what makes the owner's overrides those of the file.
func New(in Input) Plan {
	var p Plan
	byKey := func(a, b *override.Override) int { return a.Compare(b.Key) }
	slicediff.Sorted(in.InForce, in.Wanted, byKey, func(is, wanted *override.Override) {
		mine := is != nil && Has(in.Owner, *is)
		if mine {
			p.Owned++
		}
		switch {
		case wanted == nil:
			if mine && in.Mode != Import {
				p.Steps = append(p.Steps, Step{Action: Revoke, Before: *is})
			}
		case is == nil:
			p.create(in, *wanted)
		default:
			p.compare(in, *is, *wanted)
		}
	})
	return p
}

// Has reports whether an override is in the declared state of owner: no other actor has changed it since.
func Has(owner string, o override.Override) bool { return o.Owner == owner && o.IsDeclared() }

// Of returns the declared state of owner.
func Of(owner string, inForce []override.Override) []override.Override {
	return slices.DeleteFunc(slices.Clone(inForce), func(o override.Override) bool { return !Has(owner, o) })
}

func (p *Plan) create(in Input, wanted override.Override) {
	s := Step{Action: Create, After: wanted}
	if last := in.Newest(wanted.Key); last.Revoked && last.Owner == in.Owner && last.Actor != in.Owner {
		s.Before = last
	}
	p.add(in, s, s.Before.Revoked)
}

func (p *Plan) compare(in Input, is, wanted override.Override) {
	own := is.Actor == in.Owner
	switch {
	case !alike(is, wanted, own):
		p.add(in, Step{Action: Change, Before: is, After: wanted}, !own)
	case Has(in.Owner, is) || !own && in.Mode == Apply || ramps(is): // a ramp that is written again begins again
		p.Same++
	default:
		wanted.Since = is.Since
		p.Steps = append(p.Steps, Step{Action: Take, Before: is, After: wanted})
	}
}

// add adds a step that changes how something is served.
func (p *Plan) add(in Input, s Step, conflict bool) {
	switch {
	case in.Mode == Import:
		p.Left = append(p.Left, s)
	case conflict && in.Mode == Apply:
		p.Conflicts = append(p.Conflicts, s)
	default:
		p.Steps = append(p.Steps, s)
	}
}

func ramps(o override.Override) bool { return o.Split != nil && o.Split.Ramp != nil }

// alike reports whether a and b have the same effect until the same time, and with why for the same reason.
func alike(a, b override.Override, why bool) bool {
	if why && !ramps(a) && sanitize.Line(a.Reason) != sanitize.Line(b.Reason) || !a.Until.Equal(b.Until) {
		return false
	}
	return bytes.Equal(effect(a), effect(b))
}

// effect encodes what o changes, and nothing else of it.
func effect(o override.Override) []byte {
	o.Stamp, o.Owner, o.Actor, o.Reason = replica.Stamp{}, "", "", ""
	o.Since, o.Until, o.For, o.Remaining, o.Age = time.Time{}, time.Time{}, 0, 0, 0
	o.Endpoints = slices.SortedFunc(slices.Values(o.Endpoints), func(a, b override.Endpoint) int { return a.Addr.Compare(b.Addr) })
	b, _ := json.Marshal(o) // the store has encoded it before
	return b
}

// Edits are the changes of the store that make p.
func (p Plan) Edits(owner string) []override.Edit {
	edits := make([]override.Edit, len(p.Steps))
	for i, s := range p.Steps {
		was := ""
		if !s.Before.Stamp.IsZero() && !s.Before.Revoked {
			was = s.Before.ETag()
		}
		edits[i] = override.Edit{
			Key: s.Key(), Actor: owner, SetOwner: true,
			IfMatch: func(_, tag string) bool { return tag == was },
			Change: func(override.Override, bool) (override.Override, error) {
				s.After.Revoked = s.Action == Revoke
				return s.After, nil
			},
		}
	}
	return edits
}

// Tag returns the strong ETag of a declared state; "" where it is empty.
func Tag(state []override.Override) string {
	if len(state) == 0 {
		return ""
	}
	hash := sha256.New()
	for _, o := range state {
		_, _ = io.WriteString(hash, o.ID+o.ETag()) // never fails
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
}
