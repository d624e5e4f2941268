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
var kindOrder = []Kind{
	KindExposed, KindOtherFleet, KindIsolated, KindEnvoyFailing, KindUnconfirmed, KindDrainMissed,
	KindZoneDown, KindMachineDown, KindCrashLoop, KindVersionDown, KindPinned, KindDrained, KindRampStopped, KindSplit,
	KindRegistrationRejected, KindServiceReplaced,
	KindEmpty, KindGuarded, KindPartialLoss, KindFailing, KindRefused, KindRouteConflict, KindDNSNameTaken,
	KindFailsRequests, KindStalled, KindPartition,
	KindAgentLost, KindEngineLost, KindClonedMachine,
	KindClientCutOff, KindClientNACK, KindClientBehind, KindClientDenied, KindEdgeCert, KindSiteCert,
	KindCertExpired, KindServerUnreachable, KindUnsettled, KindServerDisagrees, KindFlagsDiffer,
	KindRevocationsLost, KindRotationHeld, KindMachineExpiring,
	KindRestored, KindDisk, KindChecksSkipped, KindFile, KindClockSkew, KindCertExpiring, KindNotifyFailed,
}

// rankOf returns the position of a kind in kindOrder. Unknown kinds, which come from newer releases, sort last.
func rankOf(kind Kind) int {
	if i := slices.Index(kindOrder, kind); i >= 0 {
		return i
	}
	return len(kindOrder)
}

// causedByKinds maps a kind of problem to the kinds that can cause it within the same service. The first one present is
// taken as the cause.
var causedByKinds = map[Kind][]Kind{
	KindEmpty:       {KindPinned},
	KindPartialLoss: {KindPinned, KindGuarded, KindFailsRequests},
	KindFailing:     {KindPinned, KindEmpty, KindGuarded, KindPartialLoss, KindFailsRequests, KindStalled, KindPartition, KindSplit},
}

// coveredByKinds maps a kind of note to the kinds of broader findings that already cover it within the same service.
var coveredByKinds = map[Kind][]Kind{
	KindPartialLoss:  {KindEmpty},
	KindEndpointLost: {KindPartialLoss, KindEmpty},
	KindUnused:       {KindPartialLoss},
}

// findingKey returns the string by which Finding.Because refers to a finding.
func findingKey(kind, service, name string) string {
	return strings.Join(slices.DeleteFunc([]string{kind, service, name}, func(s string) bool { return s == "" }), " ")
}

func keyOf(f *client.Finding) string { return findingKey(f.Kind, f.Service, f.Name) }

// problemList orders problems by root cause. A problem's cause is the finding whose key is in its Because field, or
// else a problem of the same service whose kind is in causedByKinds. Following the causes leads to the root. For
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
// is followed by its effects.
func (p problemList[T]) sortByCause() []T {
	causes := p.rootCauses()
	rank := func(i int) int { return rankOf(Kind(p.findingAt(i).Kind)) }
	order := make([]int, len(p.list))
	for i, cause := range causes {
		f := p.findingAt(i)
		order[i] = i
		f.Because = ""
		if cause != i {
			f.Because = keyOf(p.findingAt(cause))
		}
	}
	// Sort by root cause. Among the problems with the same root, the root itself comes first.
	slices.SortStableFunc(order, func(a, b int) int {
		rootA, rootB := causes[a], causes[b]
		if rootA != rootB {
			return cmp.Or(rank(rootA)-rank(rootB), rootA-rootB)
		}
		return cmp.Or(cmpx.TrueFirst(a == rootA, b == rootA), rank(a)-rank(b))
	})
	arranged := make([]T, len(p.list))
	for i, index := range order {
		arranged[i] = p.list[index]
	}
	return arranged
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
		for _, kind := range coveredByKinds[Kind(f.Kind)] {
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
		for _, kind := range causedByKinds[Kind(f.Kind)] {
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
