package main

import (
	"maps"
	"reflect"
	"slices"
	"testing"
)

// playOnModel returns the first rounds of a schedule, and calls check with the model after each of them.
func playOnModel(seed uint64, count int, check func(*model, []fault)) [][]fault {
	var rounds [][]fault
	s, m := newSchedule(seed, allKinds), newModel()
	for range count {
		round := s.next(m)
		for _, f := range round {
			m.apply(f)
		}
		for _, absent := range slices.Collect(maps.Keys(m.absent)) {
			m.rejoin(absent)
		}
		if check != nil {
			check(m, round)
		}
		rounds = append(rounds, round)
	}
	return rounds
}

func TestSeedDeterminesTheRounds(t *testing.T) {
	if !reflect.DeepEqual(playOnModel(1, 200, nil), playOnModel(1, 200, nil)) {
		t.Error("the same seed gave different rounds")
	}
	if reflect.DeepEqual(playOnModel(1, 200, nil), playOnModel(2, 200, nil)) {
		t.Error("different seeds gave the same rounds")
	}
}

func TestEveryKindOfFaultOccursAloneAndWithAnother(t *testing.T) {
	var results []result
	for _, round := range playOnModel(1, 500, nil) {
		results = append(results, result{faults: round})
	}
	for _, k := range allKinds {
		alone, paired := tallyRounds(results, k, 1), tallyRounds(results, k, 2)
		if alone.rounds == 0 || paired.rounds == 0 {
			t.Errorf("%s occurs %d times alone and %d times with another fault", k, alone.rounds, paired.rounds)
		}
	}
}

func TestRoundsSpareTheSurvivorAndLeaveEachServiceSomeEndpoints(t *testing.T) {
	for seed := range uint64(10) {
		playOnModel(seed, 200, func(m *model, round []fault) {
			if len(round) != 1 && len(round) != 2 {
				t.Fatalf("a round has the faults %v, want one or two", round)
			}
			for _, f := range round {
				restarts := slices.Contains([]kind{killServer, loseDatabase, loseDisk, revokeServer}, f.kind)
				if restarts && f.machine == survivor {
					t.Fatalf("%v restarts the survivor", f)
				}
			}
			if len(round) == 2 && round[0].machine == round[1].machine && round[0].isWrite() == round[1].isWrite() {
				t.Fatalf("the faults %v disturb the same machine", round)
			}
			served := make(map[string]int)
			for endpoint := range m.served() {
				served[endpoint.service]++
			}
			for _, service := range services {
				if served[service] < 3 {
					t.Fatalf("%s has %d endpoints after %v, want at least 3", service, served[service], round)
				}
			}
		})
	}
}

func TestOnlyContainerFaultsHitContainersAndTheModelFollowsTheirPorts(t *testing.T) {
	moves := 0
	playOnModel(1, 500, func(m *model, round []fault) {
		for _, f := range round {
			if f.port == 0 { // The fault does not act on an endpoint's process.
				continue
			}
			e, moved := m.endpoints[f.endpoint], m.endpoints[f.endpoint].target() != f.target
			if e.isContainer() != f.isOnContainer() || e.machine != f.machine || e.port != f.port {
				t.Fatalf("after %v, the model has the endpoint %+v", f, e)
			}
			if moved && e.isContainer() {
				moves++
				if f.kind != replaceContainer {
					t.Fatalf("%v changes the published port of an existing container", f)
				}
			}
		}
	})
	if moves == 0 {
		t.Error("no container was replaced by one on another port")
	}
}
