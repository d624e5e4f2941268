package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// findingKey returns the string by which Finding.Because refers to a finding.
func findingKey(kind, service, name string) string {
	return strings.Join(slices.DeleteFunc([]string{kind, service, name}, func(s string) bool { return s == "" }), " ")
}

func keyOf(f *client.Finding) string { return findingKey(f.Kind, f.Service, f.Name) }

// problemList orders problems by root cause. A problem's cause is the finding whose key is in its Because field, or
// else a problem of the same service whose kind is in Row.CausedBy. Following the causes leads to the root. For
// example, requests fail because a service is empty, which is because it is pinned to dead endpoints, so the pin is
// listed first and the other two refer to it.
//
// T is client.Finding for one server's problems, or client.Seen for the merged problems of all servers.
type problemList[T any] struct {
	list    []T
	finding func(*T) *client.Finding
}

func (p problemList[T]) findingAt(i int) *client.Finding { return p.finding(&p.list[i]) }

// sortByCause sets each problem's Because to its root cause, and returns the problems ordered so that each root cause
// is followed by its effects. Root causes that are critical, or have a critical effect, come first. Apart from that, a root
// cause with an effect that callers notice is listed no later than that effect would be by itself.
func (p problemList[T]) sortByCause() []T {
	causes := p.rootCauses()
	rank := func(i int) int { return finding.Rank(p.findingAt(i).Kind) }
	order := make([]int, len(p.list))
	for i, cause := range causes {
		f := p.findingAt(i)
		order[i] = i
		f.Because = ""
		if cause != i {
			f.Because = keyOf(p.findingAt(cause))
		}
	}
	rootRanks := make([]int, len(p.list))
	for i := range rootRanks {
		rootRanks[i] = rank(i)
	}
	isCritical := make([]bool, len(p.list))
	for i, root := range causes {
		if finding.Lookup(p.findingAt(i).Kind).Alert.Severity == finding.Critical {
			isCritical[root] = true
		}
		if isSeenByCallers(p.findingAt(i)) {
			rootRanks[root] = min(rootRanks[root], rank(i))
		}
	}
	// Sort by root cause. Among the problems with the same root, the root itself comes first.
	slices.SortStableFunc(order, func(a, b int) int {
		rootA, rootB := causes[a], causes[b]
		if rootA != rootB {
			return cmp.Or(
				cmpx.TrueFirst(isCritical[rootA], isCritical[rootB]),
				rootRanks[rootA]-rootRanks[rootB],
				rank(rootA)-rank(rootB),
				rootA-rootB,
			)
		}
		return cmp.Or(cmpx.TrueFirst(a == rootA, b == rootA), rank(a)-rank(b))
	})
	arranged := make([]T, len(p.list))
	for i, index := range order {
		arranged[i] = p.list[index]
	}
	return arranged
}

// isSeenByCallers reports whether a problem describes what callers get. It tests the kind of the dismissal, which a
// finding about failed attempts lacks, because retries may hide those from callers.
func isSeenByCallers(f *client.Finding) bool {
	symptoms := []finding.Kind{finding.KindSiteDown, finding.KindAddressDown, finding.KindFailing, finding.KindUnanswered}
	return slices.Contains(symptoms, finding.Kind(f.Dismiss.Kind))
}

// linkNotes sets each note's Because to the problem or note that is its root cause. p must already be in sortByCause
// order.
func (p problemList[T]) linkNotes(notes []T) {
	causes := make(map[string]string) // Maps a finding's key to the key of its root cause.
	for i := range p.list {
		f := p.findingAt(i)
		causes[keyOf(f)] = cmp.Or(f.Because, keyOf(f))
	}
	for i := range notes {
		f := p.finding(&notes[i])
		if _, known := causes[keyOf(f)]; !known {
			causes[keyOf(f)] = keyOf(f)
		}
	}
	for i := range notes {
		f := p.finding(&notes[i])
		causeOfNote := f.Because
		for _, kind := range finding.Lookup(f.Kind).CoveredBy {
			if c := findingKey(string(kind), f.Service, ""); causeOfNote == "" && causes[c] != "" {
				causeOfNote = c
			}
		}
		f.Because = causes[causeOfNote]
	}
}

// rootCauses returns, for each problem, the index of its root cause. A problem without a cause is its own root.
func (p problemList[T]) rootCauses() []int {
	byKey := make(map[string]int, len(p.list))
	byKindAndService := make(map[[2]string]int, len(p.list))
	for i := range p.list {
		f := p.findingAt(i)
		byKey[keyOf(f)] = i
		if _, known := byKindAndService[[2]string{f.Kind, f.Service}]; !known {
			byKindAndService[[2]string{f.Kind, f.Service}] = i
		}
	}
	causeOf := make([]int, len(p.list))
	for i := range p.list {
		f := p.findingAt(i)
		if cause, known := byKey[f.Because]; known {
			causeOf[i] = cause
			continue
		}
		causeOf[i] = i
		for _, kind := range finding.Lookup(f.Kind).CausedBy {
			if cause, known := byKindAndService[[2]string{string(kind), f.Service}]; known && f.Service != "" {
				causeOf[i] = cause
				break
			}
		}
	}
	// Follow each chain of direct causes to its root. Servers that disagree about cause and effect can form a cycle,
	// which is cut where the chain has become longer than the list.
	for i := range causeOf {
		root := i
		for steps := 0; causeOf[root] != root && steps < len(causeOf); steps++ {
			root = causeOf[root]
		}
		causeOf[root] = root
		causeOf[i] = root
	}
	return causeOf
}
