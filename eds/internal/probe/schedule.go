package probe

import (
	"container/heap"
	"time"
)

// schedule is a min-heap of watchers, each of which probes one endpoint, ordered by the time at which they are due.
type schedule []*watcher

// put inserts w, or moves it if it is already scheduled.
func (a *schedule) put(w *watcher, due time.Time) {
	w.due = due
	if w.index < 0 {
		heap.Push(a, w)
	} else {
		heap.Fix(a, w.index)
	}
}

func (a *schedule) remove(w *watcher) { heap.Remove(a, w.index) }

// Len and the methods below implement heap.Interface.
func (a schedule) Len() int           { return len(a) }
func (a schedule) Less(i, d int) bool { return a[i].due.Before(a[d].due) }

func (a schedule) Swap(i, d int) {
	a[i], a[d] = a[d], a[i]
	a[i].index, a[d].index = i, d
}

func (a *schedule) Push(x any) {
	w := x.(*watcher)
	w.index = len(*a)
	*a = append(*a, w)
}

func (a *schedule) Pop() any {
	last := len(*a) - 1
	w := (*a)[last]
	(*a)[last], *a = nil, (*a)[:last]
	w.index = -1
	return w
}
