package timeseries

import (
	"context"
	"encoding/binary"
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

const figuresCall peerquery.Call[peerRequest, peerResponse] = "figures"

// peerRequest is a request from one EDS server to another.
//
// There are two kinds. For each point (a ten-second sample), a server fetches the cumulative request counters of its
// peers, and adds their increase to its own counts. After a restart it also backfills, which means that it copies the
// last hour of points from one peer.
type peerRequest struct {
	// Requests a page of history, sorted by service name, instead of counters.
	WantHistory bool   `json:"hour,omitempty"`
	After       string `json:"after,omitempty"` // The page starts after this service.
}

// peerResponse is the response to a peerRequest.
type peerResponse struct {
	Points  int                           `json:"points"` // The number of points that the server has.
	Counts  map[string]loadstats.Requests `json:"counts"` // The cumulative requests of the server's own clients.
	History []encodedSeries               `json:"hour,omitempty"`
	More    bool                          `json:"more,omitempty"` // Whether another page follows.
}

// encodedSeries is the last hour of one service, summed over all servers, oldest point first.
type encodedSeries struct {
	Name   string  `json:"name"`
	Done   varints `json:"done,omitempty"` // The requests of each point. JSON carries the varints in Base64.
	Failed varints `json:"failed,omitempty"`
	States string  `json:"states"` // The same letters as in the field "bar" of GET /overview.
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
		list = append(list, uint32(min(n, math.MaxUint32)))
		p = p[size:]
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

// Handler returns the handler of other EDS servers' calls.
func (store *Store) Handler() peerquery.Handler { return figuresCall.Handle(store.respond) }

func (store *Store) respond(_ context.Context, q peerRequest) peerResponse {
	store.mu.Lock()
	defer store.mu.Unlock()
	resp := peerResponse{Points: store.knownPoints}
	if q.WantHistory {
		resp.History, resp.More = store.seriesPage(q.After)
	} else {
		resp.Counts = store.localCounts()
	}
	return resp
}

// localCounts returns the cumulative requests that this server's clients have reported. The caller must hold mu.
func (store *Store) localCounts() map[string]loadstats.Requests {
	store.takeLocalRequests()
	counts := make(map[string]loadstats.Requests, len(store.series))
	room := maxNameBytes
	for name, series := range store.series {
		room -= len(name)
		if series.localTotal != (loadstats.Requests{}) && room >= 0 {
			counts[name] = series.localTotal
		}
	}
	return counts
}

// seriesPage returns the history of the services that sort after the given name, and whether more follow. The caller
// must hold mu.
func (store *Store) seriesPage(after string) (list []encodedSeries, more bool) {
	names := slices.Sorted(maps.Keys(store.series))
	i, found := slices.BinarySearch(names, after)
	if found {
		i++
	}
	names = names[i:]
	for _, name := range names[:min(len(names), servicesPerPage)] {
		series := store.series[name]
		states := make([]byte, Points)
		for i := range states {
			states[i] = stateLetters[series.states[(store.lastIndex+1+i)%Points]]
		}
		list = append(list, encodedSeries{
			name, encodeVarints(latestPoints(series.done, store.lastIndex, Points)),
			encodeVarints(latestPoints(series.failed, store.lastIndex, Points)), string(states),
		})
	}
	return list, len(names) > servicesPerPage
}

// queryPeers fetches the request counters of the other servers.
func (store *Store) queryPeers(ctx context.Context) []peerReply {
	return peerquery.Map(store.Servers(), func(m *fleet.Member) peerReply {
		return peerReply{store.queryPeer(ctx, m, peerRequest{}), m}
	})
}

// queryPeer sends q to another server. It returns an empty response if the request fails.
func (store *Store) queryPeer(ctx context.Context, m *fleet.Member, q peerRequest) peerResponse {
	return figuresCall.One(ctx, store.QueryPeer, m, peerTimeout, q).Value
}

// addPeerCounts adds the requests that the other servers have counted since their previous response. The caller must
// hold mu.
func (store *Store) addPeerCounts(replies []peerReply) {
	for _, peer := range store.peers {
		peer.missed++
	}
	for _, reply := range replies {
		if reply.Counts == nil {
			continue
		}
		peer := store.peers[reply.from.ID]
		if peer == nil {
			peer = &peerState{missed: 1, backfilled: reply.Points <= store.knownPoints}
			store.peers[reply.from.ID] = peer
			// A peer's counters are cumulative, so its first response is normally only the baseline: the history
			// already has those requests, or gets them by backfilling. The exception is a peer that has just started,
			// whose requests are all new.
			if reply.Points > 1 || !peer.backfilled {
				peer.counts = reply.Counts
			}
		}
		for name, n := range reply.Counts {
			last := peer.counts[name]
			if n.Done < last.Done || n.Failed < last.Failed { // The peer's counters were reset.
				last = loadstats.Requests{}
			}
			if series := store.series[name]; series != nil && n != last {
				// Spread the increase over the points since the peer's previous response.
				series.addLate(n.Minus(last), store.lastIndex, peer.missed)
			}
		}
		peer.counts = reply.Counts
		peer.missed = 0
	}
	maps.DeleteFunc(store.peers, func(_ uuid.UUID, peer *peerState) bool { return peer.missed > maxMissed })
}

// backfillSource returns the peer with the most history from before this server started, or nil if there is none. The
// caller must hold mu.
func (store *Store) backfillSource(replies []peerReply) (source *fleet.Member) {
	points := 0
	for _, reply := range replies {
		if peer := store.peers[reply.from.ID]; peer != nil && !peer.backfilled && reply.Points > points {
			source = reply.from
			points = reply.Points
		}
	}
	return source
}

// backfill copies the history of another server. One server is enough, because each has the totals of all.
func (store *Store) backfill(ctx context.Context, m *fleet.Member) {
	after := ""
	for more := true; more; {
		page := store.queryPeer(ctx, m, peerRequest{WantHistory: true, After: after})
		if len(page.History) == 0 { // The peer did not respond. It is queried again after the next point.
			return
		}
		last := page.History[len(page.History)-1].Name
		more = page.More && last > after // A page that makes no progress ends the loop.
		after = last
		store.mergePage(page, !more)
	}
}

// mergePage merges one page of a peer's history. After the final page, no more backfilling is needed.
func (store *Store) mergePage(page peerResponse, isFinal bool) {
	store.mu.Lock()
	defer store.mu.Unlock()
	for _, h := range page.History {
		if series := store.series[h.Name]; series != nil {
			series.merge(h, store.lastIndex, store.localPoints)
		}
	}
	if isFinal {
		store.knownPoints = min(max(store.knownPoints, page.Points), Points)
		for _, h := range store.peers {
			h.backfilled = true
		}
	}
}

// merge copies a peer's points from before this server started, and leaves the newest localPoints, which this server
// recorded itself. The oldest of those is copied too, because it covers only part of its interval.
func (series *serviceSeries) merge(remote encodedSeries, lastIndex, localPoints int) {
	done, failed := remote.Done.decode(), remote.Failed.decode()
	for i := range max(0, len(done)-localPoints+1) {
		n := uint64(done[i])
		index := (lastIndex + 1 + i - len(done) + Points) % Points // The newest point is at lastIndex.
		if n > getPoint(series.done, index) {
			setPoint(&series.done, index, n)
			if len(failed) == len(done) {
				setPoint(&series.failed, index, uint64(failed[i]))
			}
		}
	}
	states := remote.States[max(0, len(remote.States)-Points):]
	for i := range len(states) {
		if index := (lastIndex + 1 + i - len(states) + Points) % Points; series.states[index] == Unknown {
			series.states[index] = State(max(0, strings.IndexByte(stateLetters, states[i])))
		}
	}
}
