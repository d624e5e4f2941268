package resources

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// The ledger can time an acknowledgement only if it already knows the push. The service is large, so that recording its
// removal takes longer than waking a stream.
func TestPushIsRecordedForACKTrackingBeforeStreamsAreNotified(t *testing.T) {
	s := start(0)
	defer s.Close()
	large := largeService(5000, 1)
	s.Update(settled(large))

	names := []string{large.Name}
	account, _ := s.ledger.Open(ledger.TransportADS, "", time.Now())
	account.Acks.Subscribe(names)
	w := NewWatcher(&account.Acks)
	w.Names = NamesOf(names)
	recorded := make(chan uint64, 1)
	notify := func() {
		_, last := s.ledger.ChangedSince(0)
		recorded <- last
	}
	s.cache.Watch(w, WatchRequest{Add: names}, notify)
	<-recorded
	s.cache.Collect(w, false)
	s.cache.Watch(w, WatchRequest{}, notify)

	s.Update(settled(service(large.Name, hostA)))
	if got, want := <-recorded, s.cache.Seq(); got != want {
		t.Errorf("the stream was notified of push %d while the ledger was at push %d", want, got)
	}
}
