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
	maxNames     = 2 << 20 // bytes of them in an answer
	hoursAtOnce  = 200     // services of which an answer has the hour: 1 MB at most
	maxMissed    = 30      // points without an answer, after which a server begins anew
)

// question is what one server asks another. docs/internals/wire.md has its JSON.
type question struct {
	Peer  string `json:"peer"`            // figures
	Hour  bool   `json:"hour,omitempty"`  // for the hour of services, by name
	After string `json:"after,omitempty"` // from the one after this on
}

// answer is what the other one says.
type answer struct {
	Points int                           `json:"points"` // that it knows
	Counts map[string]loadstats.Requests `json:"counts"` // what its own clients have reported
	Hour   []hour                        `json:"hour,omitempty"`
	More   bool                          `json:"more,omitempty"` // services follow
}

// hour is that of a service over the whole pool, the latest point last.
type hour struct {
	Name   string `json:"name"`
	Done   points `json:"done,omitempty"`
	Failed points `json:"failed,omitempty"`
	States string `json:"states"`
}

// points are numbers as varints: 5,000 services have 3.6 million of them, which as JSON would take seconds.
type points []byte

func pointsOf(list []uint32) (p points) {
	for _, n := range list {
		p = binary.AppendUvarint(p, uint64(n))
	}
	return p
}

// list returns the numbers, an hour of them at most.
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

// reply is an answer, and whose.
type reply struct {
	answer
	from *fleet.Member
}

// counted is what another server said last.
type counted struct {
	counts   map[string]loadstats.Requests
	missed   int  // points since then
	recalled bool // it has no points from before this server started, or none that this one lacks
}

// Answer answers another server, and reports whether the question was for it.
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

// counts returns what this server's clients have reported until now. The caller holds mu.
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

// hours returns the hour of the services after one, and whether there are more. The caller holds mu.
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

// askAll asks the other servers what their clients have reported. One of an earlier release says nothing of it.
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

// hear adds what the clients of other servers have reported since their last answer. The caller holds mu.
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
			if a.Points > 1 || !h.recalled { // its points have these already
				h.counts = a.Counts
			}
		}
		for name, n := range a.Counts {
			last := h.counts[name]
			if n.Done < last.Done || n.Failed < last.Failed { // it counts anew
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

// ahead returns the server that has the most points from before this one started; nil if there is none. The caller holds mu.
func (f *Figures) ahead(answers []reply) (most *fleet.Member) {
	points := 0
	for _, a := range answers {
		if h := f.heard[a.from.ID]; h != nil && !h.recalled && a.Points > points {
			most, points = a.from, a.Points
		}
	}
	return most
}

// recall takes over the hour of another server. One is enough, since each has the sums over all of them.
func (f *Figures) recall(ctx context.Context, m *fleet.Member) {
	for after, more := "", true; more; {
		a := f.ask(ctx, m, question{Hour: true, After: after})
		if len(a.Hour) == 0 { // it does not answer, and is asked again after the next point
			return
		}
		last := a.Hour[len(a.Hour)-1].Name
		more, after = a.More && last > after, last
		f.take(a, !more)
	}
}

// take takes over the hour of some services; last: no more follow.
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

// merge takes over the points from before this server started, which has made some since. It has a part of the first of these.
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
