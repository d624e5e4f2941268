package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// ranks has the kinds of problems as they are listed: what several services have in common first, then what operators have
// changed, services, single endpoints, clients, and EDS servers.
var ranks = []Kind{
	Isolated, Zone, Machine, Version, Pinned, Drained, TakenBack, Split,
	Empty, Guarded, Part, Failing, Refused, Conflict, NameTaken,
	Lying, Partition,
	Refusing, Behind, Denied, HTTPS,
	Expired, Silent, Unsettled, Disagrees, Disk, File, Clock, Expiring, Unsent,
}

// rankOf returns the place of a kind; one of a later release comes last.
func rankOf(kind Kind) int {
	if i := slices.Index(ranks, kind); i >= 0 {
		return i
	}
	return len(ranks)
}

// effects are the kinds of problems that another one of the same service causes, with those kinds, the first of which counts.
var effects = map[Kind][]Kind{
	Empty:   {Pinned},
	Part:    {Pinned, Guarded, Lying},
	Failing: {Pinned, Empty, Guarded, Part, Lying, Partition, Split},
}

// whole are the kinds of notes about a part of what another finding about the same service says, with the kinds of those.
var whole = map[Kind][]Kind{Part: {Empty}, Lost: {Part, Empty}, Unused: {Part}}

// key names a finding in Finding.Because.
func key(kind, service, name string) string {
	return strings.Join(slices.DeleteFunc([]string{kind, service, name}, func(s string) bool { return s == "" }), " ")
}

func keyOf(f *client.Finding) string { return key(f.Kind, f.Service, f.Name) }

// problems are findings with what has put them together: a client.Finding or a client.Seen.
type problems[T any] struct {
	list []T
	of   func(*T) *client.Finding
}

func (p problems[T]) at(i int) *client.Finding { return p.of(&p.list[i]) }

// arrange says of each problem which other one causes it, and puts it behind that.
func (p problems[T]) arrange() []T {
	causes := p.causes()
	rank := func(i int) int { return rankOf(Kind(p.at(i).Kind)) }
	places := make([]int, len(p.list))
	for i, cause := range causes {
		f := p.at(i)
		if places[i], f.Because = i, ""; cause != i {
			f.Because = keyOf(p.at(cause))
		}
	}
	slices.SortStableFunc(places, func(a, b int) int {
		first, second := causes[a], causes[b]
		if first != second {
			return cmp.Or(rank(first)-rank(second), first-second)
		}
		return cmp.Or(cmpx.First(a == first, b == first), rank(a)-rank(b))
	})
	arranged := make([]T, len(p.list))
	for i, place := range places {
		arranged[i] = p.list[place]
	}
	return arranged
}

// explain says of each note which problem, or other note, is behind it. p has been arranged.
func (p problems[T]) explain(notes []T) {
	causes := make(map[string]string) // of problems, by key
	for i := range p.list {
		f := p.at(i)
		causes[keyOf(f)] = cmp.Or(f.Because, keyOf(f))
	}
	for i := range notes {
		f := p.of(&notes[i])
		if _, known := causes[keyOf(f)]; !known {
			causes[keyOf(f)] = keyOf(f)
		}
	}
	for i := range notes {
		f := p.of(&notes[i])
		behind := f.Because
		for _, kind := range whole[Kind(f.Kind)] {
			if c := key(string(kind), f.Service, ""); behind == "" && causes[c] != "" {
				behind = c
			}
		}
		f.Because = causes[behind]
	}
}

// causes returns for each problem the place of the one that is behind it in the end: its own if none is.
func (p problems[T]) causes() []int {
	byKey, ofService := make(map[string]int, len(p.list)), make(map[[2]string]int, len(p.list))
	for i := range p.list {
		f := p.at(i)
		byKey[keyOf(f)] = i
		if _, known := ofService[[2]string{f.Kind, f.Service}]; !known {
			ofService[[2]string{f.Kind, f.Service}] = i
		}
	}
	next := make([]int, len(p.list))
	for i := range p.list {
		f := p.at(i)
		if cause, known := byKey[f.Because]; known {
			next[i] = cause
			continue
		}
		next[i] = i
		for _, kind := range effects[Kind(f.Kind)] {
			if cause, known := ofService[[2]string{string(kind), f.Service}]; known && f.Service != "" {
				next[i] = cause
				break
			}
		}
	}
	for i := range next {
		for next[i] != next[next[i]] {
			next[i] = next[next[i]]
		}
	}
	return next
}
