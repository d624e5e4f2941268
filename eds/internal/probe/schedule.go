package probe

import (
	"container/heap"
	"time"
)

// schedule is a min-heap of watchers, each of which probes one endpoint, ordered by the time at which they are due.
type schedule []*watcher

// put inserts w, or moves it if it is already scheduled.
func (s *schedule) put(w *watcher, due time.Time) {
	w.due = due
	if w.index < 0 {
		heap.Push(s, w)
	} else {
		heap.Fix(s, w.index)
	}
}

func (s *schedule) remove(w *watcher) { heap.Remove(s, w.index) }

// Len and the methods below implement heap.Interface.
func (s schedule) Len() int           { return len(s) }
func (s schedule) Less(i, j int) bool { return s[i].due.Before(s[j].due) }

func (s schedule) Swap(i, j int) {
	s[i], s[j] = s[j], s[i]
	s[i].index, s[j].index = i, j
}

func (s *schedule) Push(x any) {
	w := x.(*watcher)
	w.index = len(*s)
	*s = append(*s, w)
}

func (s *schedule) Pop() any {
	last := len(*s) - 1
	w := (*s)[last]
	(*s)[last], *s = nil, (*s)[:last]
	w.index = -1
	return w
}
