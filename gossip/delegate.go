package gossip

import (
	"bytes"
	"sync"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// delegate implements memberlist.Delegate. It supplies this process's metadata and receives the messages that other
// members send directly.
type delegate struct {
	panics  panics.Catcher
	receive func([]byte) // memberlist calls receive from several goroutines. It must not block or retain the bytes.

	mu   sync.Mutex
	meta []byte // meta is replaced but never modified, because memberlist retains the slice.
}

var _ memberlist.Delegate = (*delegate)(nil)

func newDelegate(meta []byte, receive func([]byte), catcher panics.Catcher) *delegate {
	return &delegate{meta: meta, receive: receive, panics: catcher}
}

// hasMeta reports whether meta equals the current metadata.
func (d *delegate) hasMeta(meta []byte) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return bytes.Equal(d.meta, meta)
}

func (d *delegate) setMeta(meta []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.meta = meta
}

// NodeMeta implements memberlist.Delegate. It ignores the size limit, which fleet.Encode has already enforced.
func (d *delegate) NodeMeta(int) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.meta
}

// NotifyMsg implements memberlist.Delegate. A message that causes a panic is dropped.
func (d *delegate) NotifyMsg(b []byte) {
	defer d.panics.Catch(panics.Gossip, nil)
	d.receive(b)
}

// GetBroadcasts implements memberlist.Delegate. rollcall does not use broadcasts, because memberlist's queue is
// unreliable: a broadcast that is larger than a packet stays in the queue forever, and a smaller broadcast may be lost.
func (*delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (*delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (*delegate) MergeRemoteState([]byte, bool) {}
