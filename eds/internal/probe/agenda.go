package probe

import (
	"container/heap"
	"time"
)

// schedule is a min-heap of watchers, ordered by the time at which they are due.
type agenda []*watcher

// put inserts w, or moves it if it is already scheduled.
func (a *agenda) put(w *watcher, due time.Time) {
	w.due = due
	if w.index < 0 {
		heap.Push(a, w)
	} else {
		heap.Fix(a, w.index)
	}
}

func (a *agenda) remove(w *watcher) { heap.Remove(a, w.index) }

// Len and the methods below implement heap.Interface.
func (a agenda) Len() int           { return len(a) }
func (a agenda) Less(i, j int) bool { return a[i].due.Before(a[j].due) }

func (a agenda) Swap(i, j int) {
	a[i], a[j] = a[j], a[i]
	a[i].index, a[j].index = i, j
}

func (a *agenda) Push(x any) {
	w := x.(*watcher)
	w.index = len(*a)
	*a = append(*a, w)
}

func (a *agenda) Pop() any {
	last := len(*a) - 1
	w := (*a)[last]
	(*a)[last], *a = nil, (*a)[:last]
	w.index = -1
	return w
}
