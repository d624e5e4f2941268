package timeseries

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	peerTimeout     = time.Second
	maxNameBytes    = 2 << 20 // Limits the total length of the service names in a response.
	servicesPerPage = 200     // Limits a page of history to about 1 MB.
	maxMissed       = 30      // A peer is forgotten after this many points without a response.
)

// peerRequest is a request from one EDS server to another. docs/internals/wire.md documents its JSON.
type peerRequest struct {
	Peer string `json:"peer"` // Always "figures".
	// Requests a page of history, sorted by service name, instead of counters.
	Hour  bool   `json:"hour,omitempty"`
	After string `json:"after,omitempty"` // The page starts after this service.
}

// peerResponse is the response to a peerRequest.
type peerResponse struct {
	Points int                           `json:"points"` // The number of points that the server has.
	Counts map[string]loadstats.Requests `json:"counts"` // The cumulative requests of the server's own clients.
	Hour   []encodedSeries               `json:"hour,omitempty"`
	More   bool                          `json:"more,omitempty"` // Whether another page follows.
}

// encodedSeries is the last hour of one service, summed over all servers, oldest point first.
type encodedSeries struct {
	Name   string  `json:"name"`
	Done   varints `json:"done,omitempty"`
	Failed varints `json:"failed,omitempty"`
	States string  `json:"states"`
}

// varints is a packed list of numbers. 5,000 services have 3.6 million numbers, which would take seconds to encode as
// JSON.
type varints []byte

func encodeVarints(list []uint32) (p varints) {
	for _, n := range list {
		p = binary.AppendUvarint(p, uint64(n))
	}
	return p
}

// decode returns the numbers, up to an hour of them.
func (p varints) decode() (list []uint32) {
	for len(list) < Points {
		n, size := binary.Uvarint(p)
		if size <= 0 {
			break
		}
		list, p = append(list, uint32(min(n, math.MaxUint32))), p[size:]
	}
	return list
}

// peerReply is a response with its sender.
type peerReply struct {
	peerResponse
	from *fleet.Member
}

// peerState is the latest data from another EDS server.
type peerState struct {
	counts     map[string]loadstats.Requests
	missed     int  // The number of points since its last response.
	backfilled bool // Whether the peer has no history left that this server lacks.
}

// Answer handles a request from another EDS server. It returns false if the request is not meant for this package.
func (f *Store) Answer(b []byte) ([]byte, bool) {
	var q peerRequest
	if json.Unmarshal(b, &q) != nil || q.Peer != "figures" {
		return nil, false
	}
	return encode(f.respond(q)), true
}

func (f *Store) respond(q peerRequest) peerResponse {
	f.mu.Lock()
	defer f.mu.Unlock()
	a := peerResponse{Points: f.knownPoints}
	if q.Hour {
		a.Hour, a.More = f.seriesPage(q.After)
	} else {
		a.Counts = f.localCounts()
	}
	return a
}

// localCounts returns the cumulative requests that this server's clients have reported. The caller must hold mu.
func (f *Store) localCounts() map[string]loadstats.Requests {
	f.collect()
	counts, room := make(map[string]loadstats.Requests, len(f.series)), maxNameBytes
	for name, r := range f.series {
		if room -= len(name); r.localTotal != (loadstats.Requests{}) && room >= 0 {
			counts[name] = r.localTotal
		}
	}
	return counts
}

// seriesPage returns the history of the services that sort after the given name, and whether more follow. The caller
// must hold mu.
func (f *Store) seriesPage(after string) (list []encodedSeries, more bool) {
	names := slices.Sorted(maps.Keys(f.series))
	i, found := slices.BinarySearch(names, after)
	if found {
		i++
	}
	names = names[i:]
	for _, name := range names[:min(len(names), servicesPerPage)] {
		r, states := f.series[name], make([]byte, Points)
		for i := range states {
			states[i] = stateLetters[r.states[(f.last+1+i)%Points]]
		}
		list = append(list, encodedSeries{
			name, encodeVarints(latestPoints(r.done, f.last, Points)),
			encodeVarints(latestPoints(r.failed, f.last, Points)), string(states),
		})
	}
	return list, len(names) > servicesPerPage
}

// queryPeers fetches the request counters of the other servers. A server of an earlier release returns none.
func (f *Store) queryPeers(ctx context.Context) []peerReply {
	return peerquery.Map(f.Servers(), func(m *fleet.Member) peerReply {
		return peerReply{f.queryPeer(ctx, m, peerRequest{}), m}
	})
}

// queryPeer sends q to another server. It returns an empty response if the request fails.
func (f *Store) queryPeer(ctx context.Context, m *fleet.Member, q peerRequest) peerResponse {
	q.Peer = "figures"
	return peerquery.One[peerResponse](ctx, f.Ask, m, peerTimeout, q).Value
}

// addPeerCounts adds the requests that the other servers have counted since their previous response. The caller must
// hold mu.
func (f *Store) addPeerCounts(answers []peerReply) {
	for _, h := range f.peers {
		h.missed++
	}
	for _, a := range answers {
		if a.Counts == nil {
			continue
		}
		h := f.peers[a.from.ID]
		if h == nil {
			h = &peerState{missed: 1, backfilled: a.Points <= f.knownPoints}
			f.peers[a.from.ID] = h
			if a.Points > 1 || !h.backfilled { // The peer's history already includes these requests.
				h.counts = a.Counts
			}
		}
		for name, n := range a.Counts {
			last := h.counts[name]
			if n.Done < last.Done || n.Failed < last.Failed { // The peer's counters were reset.
				last = loadstats.Requests{}
			}
			if r := f.series[name]; r != nil && n != last {
				r.addLate(n.Minus(last), f.last, h.missed)
			}
		}
		h.counts, h.missed = a.Counts, 0
	}
	maps.DeleteFunc(f.peers, func(_ uuid.UUID, h *peerState) bool { return h.missed > maxMissed })
}

// backfillSource returns the peer with the most history from before this server started, or nil if there is none. The
// caller must hold mu.
func (f *Store) backfillSource(answers []peerReply) (source *fleet.Member) {
	points := 0
	for _, a := range answers {
		if h := f.peers[a.from.ID]; h != nil && !h.backfilled && a.Points > points {
			source, points = a.from, a.Points
		}
	}
	return source
}

// backfill copies the history of another server. One server is enough, because each has the totals of all.
func (f *Store) backfill(ctx context.Context, m *fleet.Member) {
	for after, more := "", true; more; {
		a := f.queryPeer(ctx, m, peerRequest{Hour: true, After: after})
		if len(a.Hour) == 0 { // The peer did not respond. It is queried again after the next point.
			return
		}
		last := a.Hour[len(a.Hour)-1].Name
		more, after = a.More && last > after, last
		f.mergePage(a, !more)
	}
}

// mergePage merges one page of a peer's history. The caller sets last for the final page.
func (f *Store) mergePage(a peerResponse, last bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, h := range a.Hour {
		if r := f.series[h.Name]; r != nil {
			r.merge(h, f.last, f.localPoints)
		}
	}
	if last {
		f.knownPoints = min(max(f.knownPoints, a.Points), Points)
		for _, h := range f.peers {
			h.backfilled = true
		}
	}
}

// merge copies a peer's points from before this server started. This server has made some points since then. The first
// of those is copied too, because it covers only part of its interval.
func (r *serviceSeries) merge(h encodedSeries, last, made int) {
	done, failed := h.Done.decode(), h.Failed.decode()
	for i := range max(0, len(done)-made+1) {
		n, at := uint64(done[i]), (last+1+i-len(done)+Points)%Points
		if n > getPoint(r.done, at) {
			setPoint(&r.done, at, n)
			if len(failed) == len(done) {
				setPoint(&r.failed, at, uint64(failed[i]))
			}
		}
	}
	states := h.States[max(0, len(h.States)-Points):]
	for i := range len(states) {
		if at := (last + 1 + i - len(states) + Points) % Points; r.states[at] == Unknown {
			r.states[at] = State(max(0, strings.IndexByte(stateLetters, states[i])))
		}
	}
}

// encode writes values of this package, which always have a JSON form.
func encode(v any) []byte {
	b, _ := json.Marshal(v)
	return b
}
