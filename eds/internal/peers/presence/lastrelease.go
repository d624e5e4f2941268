package presence

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// A 0.10.0 server publishes no list, and reads none. This file asks and answers it about each absence instead, and falls back
// on head counts for the Envoys that move to it or from it. Unless noted, the caller must hold Tracker.mu.

const (
	maxSince   = 100                     // Limits lastReleaseFields.Since, because each entry costs a pass over all clients.
	maxAnswers = 10 * ledger.MaxVanished // Limits each map of a lastRelease.
)

// lastReleaseFields are the parts of a message that take the place of lists.
type lastReleaseFields struct {
	// In a request: the last contact with each server that does not answer.
	Since []time.Time `json:"since,omitempty"`
	// In a response: for each entry of the request's Since, the clients that have connected after it.
	Arrived []ledger.Census `json:"arrived,omitempty"`
	// In a response: the indexes of the request's CutOff entries that have returned, or have reported their exit.
	Returned []int `json:"returned,omitempty"`
	// In a response: the value of exchangeCall. A 0.10.0 server ignores a response without it.
	Kind string `json:"peer,omitempty"`
}

const deathsCall peerquery.Call[deathsRequest, deathsResponse] = "deaths"

type deathsRequest struct {
	Deaths []observed.DeadEnvoy `json:"deaths"`
}

type deathsResponse struct {
	Kind       string          `json:"peer"` // The value of deathsCall.
	HasClients bool            `json:"has_clients,omitempty"`
	Evidence   []deathEvidence `json:"evidence"` // One entry for each death of the request.
}

type deathEvidence struct {
	observed.Supervision
	HasSuccessor bool `json:"has_successor,omitempty"`
}

// lastRelease holds the answers of one 0.10.0 server. Its methods do nothing if it is nil.
type lastRelease struct {
	returned map[ledger.EnvoyProcess]time.Time // The latest Heard after which the server has seen each client return.
	deaths   map[ledger.Death]deathEvidence
}

func newLastRelease() *lastRelease {
	return &lastRelease{make(map[ledger.EnvoyProcess]time.Time), make(map[ledger.Death]deathEvidence)}
}

func (r *lastRelease) addEvidence(a *absence, e *evidence) {
	if r == nil {
		return
	}
	if heard, known := r.returned[a.process()]; known && a.cause == vanished && !a.Heard.After(heard) {
		e.newStreams++
	}
	if a.cause == died {
		told := r.deaths[a.deadEnvoy().Death]
		e.hasSuccessor = e.hasSuccessor || told.HasSuccessor
		e.supervision.WasStopped = e.supervision.WasStopped || told.WasStopped
		e.supervision.Listener = cmp.Or(e.supervision.Listener, told.Listener)
		e.supervision.ExitCause = cmp.Or(e.supervision.ExitCause, told.ExitCause)
	}
}

func (r *lastRelease) recordReturns(asked []ledger.Vanished, returned []int) {
	if r == nil {
		return
	}
	if len(r.returned) >= maxAnswers { // All servers drop a record within seconds, so few entries still matter.
		clear(r.returned)
	}
	for _, i := range returned {
		if i >= 0 && i < len(asked) {
			r.returned[ledger.EnvoyProcess{ClientKey: asked[i].ClientKey, Process: asked[i].Process}] = asked[i].Heard
		}
	}
}

func (t *Tracker) answerLastRelease(request message) (response lastReleaseFields) {
	for _, since := range request.Since[:min(len(request.Since), maxSince)] {
		response.Arrived = append(response.Arrived, t.opts.Ledger.CensusSince(since))
	}
	if request.List != nil {
		return response
	}
	response.Kind = string(exchangeCall)
	for i, v := range request.CutOff {
		a := &absence{Vanished: v}
		if e := t.gather(a, nil); e.hasExited || e.isBack(a) {
			response.Returned = append(response.Returned, i)
		}
	}
	return response
}

// answerDeaths takes mu itself.
func (t *Tracker) answerDeaths(_ context.Context, request deathsRequest) deathsResponse {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.refreshOwn(now)
	t.adoptDeaths(request.Deaths, now)
	response := deathsResponse{Kind: string(deathsCall), HasClients: t.own.census.Total() > 0}
	for _, d := range request.Deaths[:min(len(request.Deaths), ledger.MaxDeaths)] {
		e := t.gather(deathOf(d), nil)
		response.Evidence = append(response.Evidence, deathEvidence{e.supervision, e.hasSuccessor})
	}
	return response
}

// askLastReleaseAboutDeaths reports whether all servers that had to be asked have answered. It takes mu itself.
func (t *Tracker) askLastReleaseAboutDeaths(ctx context.Context, alive []*fleet.Member) (allAnswered bool) {
	var request deathsRequest
	t.mu.Lock()
	for _, a := range t.deaths {
		if a.isDue() || a.isReported() {
			request.Deaths = append(request.Deaths, a.deadEnvoy())
		}
	}
	asked := slices.DeleteFunc(slices.Clone(alive), func(m *fleet.Member) bool {
		s := t.servers[m.ID]
		return len(request.Deaths) == 0 || s == nil || s.lastRelease == nil
	})
	t.mu.Unlock()
	allAnswered = true
	for r := range deathsCall.All(ctx, t.opts.Ask, asked, exchangeTimeout, request) {
		if len(r.Value.Evidence) != len(request.Deaths) {
			allAnswered = false
			continue
		}
		t.mu.Lock()
		if s := t.servers[r.Server.ID]; s != nil && s.lastRelease != nil {
			s.lastRelease.recordDeaths(request.Deaths, r.Value.Evidence)
		}
		t.mu.Unlock()
	}
	return allAnswered
}

func (r *lastRelease) recordDeaths(asked []observed.DeadEnvoy, answers []deathEvidence) {
	if len(r.deaths) >= maxAnswers {
		clear(r.deaths)
	}
	for i, d := range asked {
		r.deaths[d.Death] = answers[i]
	}
}

// lostServersToCount returns the servers that do not answer and whose Envoys no list can follow, and the last contact with
// each. That includes a server that was lost before all of its list had arrived.
func (t *Tracker) lostServersToCount() (lost []*server, since []time.Time) {
	hasLastRelease := false
	for _, s := range t.servers {
		hasLastRelease = hasLastRelease || (s.answered && s.lastRelease != nil)
	}
	for _, s := range t.servers {
		needsCount := hasLastRelease || !s.hasList()
		if !s.answered && needsCount && s.describeUncounted() != "" && len(lost) < maxSince {
			lost, since = append(lost, s), append(since, s.lastContact)
		}
	}
	return lost, since
}

// countMoves sets server.moved to the clients that have connected to other servers since the last contact. It never
// decreases, because a client that has moved is accounted for even if it is stopped later. It only counts the streams that
// arrive, so it can mistake a new Envoy for one that has moved.
func (t *Tracker) countMoves(lost []*server, since []time.Time, responses []message) {
	for i, s := range lost {
		if !s.lastContact.Equal(since[i]) {
			continue
		}
		sum := t.opts.Ledger.CensusSince(since[i])
		for _, response := range responses {
			if i < len(response.Arrived) { // A stream goes to one server, but a REST client polls all of them.
				sum.Envoys += response.Arrived[i].Envoys
				sum.Subscriptions += response.Arrived[i].Subscriptions
				sum.Pollers = max(sum.Pollers, response.Arrived[i].Pollers)
			}
		}
		before := cmp.Or(s.moved, &ledger.Census{})
		s.moved = &ledger.Census{
			Envoys:        max(before.Envoys, sum.Envoys),
			Subscriptions: max(before.Subscriptions, sum.Subscriptions),
			Pollers:       max(before.Pollers, sum.Pollers),
		}
	}
}

// describeUncounted describes the server's Envoys that countMoves has not counted elsewhere, or returns "".
func (s *server) describeUncounted() string {
	moved := cmp.Or(s.moved, &ledger.Census{})
	missing := max(0, s.census.Envoys-moved.Envoys) + max(0, s.census.Pollers-moved.Pollers)
	switch {
	case missing > 0:
		return describeNotMoved(missing)
	case moved.Subscriptions < s.census.Subscriptions:
		return describePartlyMoved(moved.Subscriptions, s.census.Subscriptions)
	default:
		return ""
	}
}
