package replica

import (
	"slices"
	"testing"
)

func TestOutboxKeepsTheNewestChangesInOrder(t *testing.T) {
	for limit, want := range map[int][]int{NoLimit: {0, 1, 2, 3}, 2: {2, 3}, 4: {0, 1, 2, 3}} {
		o := NewOutbox[int](limit)
		for change := range 4 {
			o.Add(change)
		}
		select {
		case <-o.Ready():
		default:
			t.Errorf("limit %d: Add did not signal Ready", limit)
		}
		if got := o.Drain(); !slices.Equal(got, want) {
			t.Errorf("limit %d: drained %v, want %v", limit, got, want)
		}
		if got := o.Drain(); got != nil {
			t.Errorf("limit %d: drained %v a second time", limit, got)
		}
	}
}
