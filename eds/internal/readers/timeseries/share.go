package timeseries

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	answerWithin = time.Second
	maxNames     = 2 << 20 // Limits the total length of the service names in a response.
	hoursAtOnce  = 200     // Limits a page of history to about 1 MB.
	maxMissed    = 30      // A peer is forgotten after this many points without a response.
)

// peerRequest is a request from one EDS server to another. docs/internals/wire.md documents its JSON.
type question struct {
	Peer string `json:"peer"` // Always "figures".
	// Requests a page of history, sorted by service name, instead of counters.
	Hour  bool   `json:"hour,omitempty"`
	After string `json:"after,omitempty"` // The page starts after this service.
}

// peerResponse is the response to a peerRequest.
type answer struct {
	Points int                           `json:"points"` // The number of points that the server has.
	Counts map[string]loadstats.Requests `json:"counts"` // The cumulative requests of the server's own clients.
	Hour   []hour                        `json:"hour,omitempty"`
	More   bool                          `json:"more,omitempty"` // Whether another page follows.
}

// encodedSeries is the last hour of one service, summed over all servers, oldest point first.
type hour struct {
	Name   string `json:"name"`
	Done   points `json:"done,omitempty"`
	Failed points `json:"failed,omitempty"`
	States string `json:"states"`
}

// varints is a packed list of numbers. 5,000 services have 3.6 million numbers, which would take seconds to encode as
// JSON.
type points []byte

func pointsOf(list []uint32) (p points) {
	for _, n := range list {
		p = binary.AppendUvarint(p, uint64(n))
	}
	return p
}

// decode returns the numbers, up to an hour of them.
func (p points) list() (list []uint32) {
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
type reply struct {
	answer
	from *fleet.Member
}

// peerState is the latest data from another EDS server.
type counted struct {
	counts   map[string]loadstats.Requests
	missed   int  // The number of points since its last response.
	recalled bool // Whether the peer has no history left that this server lacks.
}

// Answer handles a request from another EDS server. It returns false if the request is not meant for this package.
func (f *Figures) Answer(b []byte) ([]byte, bool) {
	var q question
	if json.Unmarshal(b, &q) != nil || q.Peer != "figures" {
		return nil, false
	}
	return encode(f.answer(q)), true
}

func (f *Figures) answer(q question) answer {
	f.mu.Lock()
	defer f.mu.Unlock()
	a := answer{Points: f.known}
	if q.Hour {
		a.Hour, a.More = f.hours(q.After)
	} else {
		a.Counts = f.counts()
	}
	return a
}

// localCounts returns the cumulative requests that this server's clients have reported. The caller must hold mu.
func (f *Figures) counts() map[string]loadstats.Requests {
	f.collect()
	counts, room := make(map[string]loadstats.Requests, len(f.rows)), maxNames
	for name, r := range f.rows {
		if room -= len(name); r.own != (loadstats.Requests{}) && room >= 0 {
			counts[name] = r.own
		}
	}
	return counts
}

// seriesPage returns the history of the services that sort after the given name, and whether more follow. The caller
// must hold mu.
func (f *Figures) hours(after string) (list []hour, more bool) {
	names := slices.Sorted(maps.Keys(f.rows))
	i, found := slices.BinarySearch(names, after)
	if found {
		i++
	}
	names = names[i:]
	for _, name := range names[:min(len(names), hoursAtOnce)] {
		r, states := f.rows[name], make([]byte, Points)
		for i := range states {
			states[i] = letters[r.states[(f.last+1+i)%Points]]
		}
		list = append(list, hour{name, pointsOf(latestOf(r.done, f.last, Points)), pointsOf(latestOf(r.failed, f.last, Points)), string(states)})
	}
	return list, len(names) > hoursAtOnce
}

// queryPeers fetches the request counters of the other servers. A server of an earlier release returns none.
func (f *Figures) askAll(ctx context.Context) []reply {
	servers := f.Servers()
	answers := make([]reply, len(servers))
	var asking sync.WaitGroup
	for i, m := range servers {
		asking.Go(func() { answers[i] = reply{f.ask(ctx, m, question{}), m} })
	}
	asking.Wait()
	return answers
}

func (f *Figures) ask(ctx context.Context, m *fleet.Member, q question) (a answer) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	q.Peer = "figures"
	if b, err := f.Ask(ctx, m, encode(q)); err != nil || json.Unmarshal(b, &a) != nil {
		return answer{}
	}
	return a
}

// addPeerCounts adds the requests that the other servers have counted since their previous response. The caller must
// hold mu.
func (f *Figures) hear(answers []reply) {
	for _, h := range f.heard {
		h.missed++
	}
	for _, a := range answers {
		if a.Counts == nil {
			continue
		}
		h := f.heard[a.from.ID]
		if h == nil {
			h = &counted{missed: 1, recalled: a.Points <= f.known}
			f.heard[a.from.ID] = h
			if a.Points > 1 || !h.recalled { // The peer's history already includes these requests.
				h.counts = a.Counts
			}
		}
		for name, n := range a.Counts {
			last := h.counts[name]
			if n.Done < last.Done || n.Failed < last.Failed { // The peer's counters were reset.
				last = loadstats.Requests{}
			}
			if r := f.rows[name]; r != nil && n != last {
				r.addLate(n.Minus(last), f.last, h.missed)
			}
		}
		h.counts, h.missed = a.Counts, 0
	}
	maps.DeleteFunc(f.heard, func(_ uuid.UUID, h *counted) bool { return h.missed > maxMissed })
}

// backfillSource returns the peer with the most history from before this server started, or nil if there is none. The
// caller must hold mu.
func (f *Figures) ahead(answers []reply) (most *fleet.Member) {
	points := 0
	for _, a := range answers {
		if h := f.heard[a.from.ID]; h != nil && !h.recalled && a.Points > points {
			most, points = a.from, a.Points
		}
	}
	return most
}

// backfill copies the history of another server. One server is enough, because each has the totals of all.
func (f *Figures) recall(ctx context.Context, m *fleet.Member) {
	for after, more := "", true; more; {
		a := f.ask(ctx, m, question{Hour: true, After: after})
		if len(a.Hour) == 0 { // The peer did not respond. It is queried again after the next point.
			return
		}
		last := a.Hour[len(a.Hour)-1].Name
		more, after = a.More && last > after, last
		f.take(a, !more)
	}
}

// mergePage merges one page of a peer's history. The caller sets last for the final page.
func (f *Figures) take(a answer, last bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, h := range a.Hour {
		if r := f.rows[h.Name]; r != nil {
			r.merge(h, f.last, f.made)
		}
	}
	if last {
		f.known = min(max(f.known, a.Points), Points)
		for _, h := range f.heard {
			h.recalled = true
		}
	}
}

// merge copies a peer's points from before this server started. This server has made some points since then. The first
// of those is copied too, because it covers only part of its interval.
func (r *row) merge(h hour, last, made int) {
	done, failed := h.Done.list(), h.Failed.list()
	for i := range max(0, len(done)-made+1) {
		n, at := uint64(done[i]), (last+1+i-len(done)+Points)%Points
		if n > get(r.done, at) {
			set(&r.done, at, n)
			if len(failed) == len(done) {
				set(&r.failed, at, uint64(failed[i]))
			}
		}
	}
	states := h.States[max(0, len(h.States)-Points):]
	for i := range len(states) {
		if at := (last + 1 + i - len(states) + Points) % Points; r.states[at] == Unknown {
			r.states[at] = State(max(0, strings.IndexByte(letters, states[i])))
		}
	}
}

// encode writes values of this package, which always have a JSON form.
func encode(v any) []byte {
	b, _ := json.Marshal(v)
	return b
}
