package main

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// maxOverrides limits the overrides of single endpoints. With one drained machine, each service then keeps at least
	// three endpoints in service.
	maxOverrides = 3
	// maxDraws limits the search for a fault that fits into a round.
	maxDraws = 50
)

// holds are the times for which a fault can last. They range from less than the time in which a failure is detected to
// more than the time after which gossip, Envoys and held requests give up on a peer.
var holds = []time.Duration{
	500 * time.Millisecond, 2 * time.Second, 2 * time.Second, 4 * time.Second, 4 * time.Second, 8 * time.Second,
	22 * time.Second,
}

// extraTurns are added to the deck, because these kinds have many more possible targets than the others.
var extraTurns = []kind{
	killEndpoint, killEndpoint, restartEndpoint, restartEndpoint, overrideEndpoint, undoOverride, undoOverride,
}

// schedule chooses the faults of each round. It does no I/O, so the same seed always gives the same rounds.
type schedule struct {
	random *rand.Rand
	kinds  []kind
	// The kinds that are still to come. They are dealt like a shuffled deck of cards, so that all occur about as often.
	deck []kind
}

func newSchedule(seed uint64, kinds []kind) *schedule {
	return &schedule{random: rand.New(rand.NewPCG(seed, 0)), kinds: kinds}
}

// next returns the faults of the next round, for a fleet in the state m. There are one or two, unless none of the
// schedule's kinds is possible in that state.
func (s *schedule) next(m *model) []fault {
	var round []fault
	size := 1 + s.random.IntN(2)
	for draws := 0; len(round) < size && draws < maxDraws; draws++ {
		k := s.deal()
		f, possible := s.chooseTargets(k, m)
		switch {
		case !possible:
		case len(round) == 0 || canOverlap(round[0], f):
			round = append(round, f)
		default:
			s.deck = append(s.deck, k) // The kind gets its turn in a later round.
		}
	}
	return round
}

func (s *schedule) deal() kind {
	if len(s.deck) == 0 {
		s.deck = slices.Clone(s.kinds)
		for _, k := range extraTurns {
			if slices.Contains(s.kinds, k) {
				s.deck = append(s.deck, k)
			}
		}
		s.random.Shuffle(len(s.deck), func(i, j int) { s.deck[i], s.deck[j] = s.deck[j], s.deck[i] })
	}
	k := s.deck[0]
	s.deck = s.deck[1:]
	return k
}

// chooseTargets returns a fault of the given kind, or false if the state m does not allow one.
func (s *schedule) chooseTargets(k kind, m *model) (fault, bool) {
	f := fault{kind: k, machine: pick(s.random, machinesFor(k)), hold: pick(s.random, holds)}
	switch k {
	case killEndpoint, restartEndpoint, pauseEndpoint, killContainer, replaceContainer, pauseContainer:
		e := pick(s.random, slices.DeleteFunc(slices.Clone(m.endpoints), func(e endpoint) bool {
			return e.isContainer() != f.isOnContainer()
		}))
		f.endpoint = slices.Index(m.endpoints, e)
		f.machine, f.target, f.port = e.machine, e.target(), e.port
		canMove := k == killEndpoint || k == restartEndpoint || k == replaceContainer
		if canMove && s.random.IntN(2) == 0 {
			f.port = e.otherPort()
		}
	case partitionFromUpstream:
		f.other = pick(s.random, webs)
	case revokeUpstream, revokeEnvoy, revokeOperator, revokeServer:
		f.other = pick(s.random, without(servers, f.machine))
	case overrideEndpoint, conflictingWrites:
		free := slices.DeleteFunc(slices.Clone(m.endpoints), func(e endpoint) bool {
			_, overridden := m.overrides[e.target()]
			return overridden
		})
		f.target, f.override = pick(s.random, free).target(), override{weight: 2 + s.random.Uint32N(3)}
		if k == conflictingWrites {
			f.other = pick(s.random, without(servers, f.machine))
		} else {
			f.override = pick(s.random, []override{{state: "drain"}, {state: "exclude"}, f.override})
		}
		return f, len(m.overrides) < maxOverrides
	case undoOverride:
		if len(m.overrides) == 0 {
			return f, false
		}
		f.target = pick(s.random, slices.SortedFunc(maps.Keys(m.overrides), func(a, b target) int {
			return cmp.Compare(a.String(), b.String())
		}))
	case drainMachine:
		f.other = pick(s.random, webs)
		return f, len(m.drained) == 0
	case undrainMachine:
		if len(m.drained) == 0 {
			return f, false
		}
		f.other = slices.Min(slices.Collect(maps.Keys(m.drained)))
	}
	return f, true
}

// machinesFor returns the machines on which a kind of fault can happen.
func machinesFor(k kind) []machine {
	switch k {
	case killEndpoint, restartEndpoint, pauseEndpoint, killAgent, pauseAgent, killMachine, partitionMachine,
		revokeUpstream, killContainer, replaceContainer, pauseContainer:
		return webs
	case killEnvoy, pauseEnvoy, partitionEnvoy, revokeEnvoy:
		return edges
	case killServer, loseDatabase, loseDisk, revokeServer:
		return restartableServers
	case revokeOperator:
		return []machine{laptop}
	default:
		return servers
	}
}

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

func without(machines []machine, unwanted machine) []machine {
	return slices.DeleteFunc(slices.Clone(machines), func(m machine) bool { return m == unwanted })
}
