package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// kindOrder is the order in which problems are listed: causes shared by several services, then operators' changes,
// services, single endpoints, clients, and finally EDS servers.
var ranks = []Kind{
	Isolated, Zone, Machine, Version, Pinned, Drained, TakenBack, Split,
	Empty, Guarded, Part, Failing, Refused, Conflict, NameTaken,
	Lying, Partition,
	Refusing, Behind, Denied, HTTPS,
	Expired, Silent, Unsettled, Disagrees, Disk, File, Clock, Expiring, Unsent,
}

// rankOf returns the position of a kind in kindOrder. Unknown kinds, which come from newer releases, sort last.
func rankOf(kind Kind) int {
	if i := slices.Index(ranks, kind); i >= 0 {
		return i
	}
	return len(ranks)
}

// causedByKinds maps a kind of problem to the kinds that can cause it within the same service. The first one present is
// taken as the cause.
var effects = map[Kind][]Kind{
	Empty:   {Pinned},
	Part:    {Pinned, Guarded, Lying},
	Failing: {Pinned, Empty, Guarded, Part, Lying, Partition, Split},
}

// coveredByKinds maps a kind of note to the kinds of broader findings that already cover it within the same service.
var whole = map[Kind][]Kind{Part: {Empty}, Lost: {Part, Empty}, Unused: {Part}}

// findingKey returns the string by which Finding.Because refers to a finding.
func key(kind, service, name string) string {
	return strings.Join(slices.DeleteFunc([]string{kind, service, name}, func(s string) bool { return s == "" }), " ")
}

func keyOf(f *client.Finding) string { return key(f.Kind, f.Service, f.Name) }

// problemList orders problems by root cause. T is client.Finding for one server's problems, or client.Seen for the
// merged problems of all servers.
type problems[T any] struct {
	list []T
	of   func(*T) *client.Finding
}

func (p problems[T]) at(i int) *client.Finding { return p.of(&p.list[i]) }

// sortByCause sets each problem's Because to its root cause, and returns the problems ordered so that each root cause
// is followed by its effects.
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

// linkNotes sets each note's Because to the problem or note that is its root cause. p must already be in sortByCause
// order.
func (p problems[T]) explain(notes []T) {
	causes := make(map[string]string) // Maps a finding's key to the key of its root cause.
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

// rootCauses returns, for each problem, the index of its root cause. A problem without a cause is its own root.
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
