package antientropy

import (
	"bytes"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Released servers expect these prefixes, whatever the order in which the topics are registered.
func TestTopicsKeepTheirPrefixesOnTheWire(t *testing.T) {
	payload := []byte{1, 7, 9}
	onWire := map[Topic][]byte{Overrides: {1, 7, 9}, Registrations: {7, 1, 7, 9}, Machines: {7, 7, 1, 7, 9}, Dismissals: {7, 7, 7, 1, 7, 9}}
	for topic, want := range onWire {
		t.Run(string(topic), func(t *testing.T) {
			var sent []byte
			mux := NewMux(func(_ *fleet.Member, b []byte) error {
				sent = b
				return nil
			})
			replicators := make(map[Topic]*Replicator[override.Override])
			for _, name := range []Topic{Machines, Dismissals, Overrides, Registrations} {
				replicators[name] = Register(mux, name, Options[override.Override]{})
			}
			if err := replicators[topic].Send(&fleet.Member{}, payload); err != nil || !bytes.Equal(sent, want) {
				t.Fatalf("sent %v with error %v, want %v", sent, err, want)
			}
			mux.Receive(&fleet.Member{}, want)
			for name, r := range replicators {
				if name != topic && len(r.inbox) != 0 {
					t.Errorf("%s received %v, want nothing", name, r.inbox)
				}
			}
			if inbox := replicators[topic].inbox; len(inbox) != 1 || !bytes.Equal(inbox[0].data, payload) {
				t.Errorf("received %v, want one message with %v", inbox, payload)
			}
		})
	}
}

func TestMessagesOfUnregisteredTopicsAreDropped(t *testing.T) {
	mux := NewMux(nil)
	registrations := Register(mux, Registrations, Options[override.Override]{})
	for _, b := range [][]byte{nil, {1}, {7, 7}, {7, 7, 1}, {7, 7, 7, 1}} {
		mux.Receive(&fleet.Member{}, b)
	}
	if len(registrations.inbox) != 0 {
		t.Errorf("registrations received %v, want nothing", registrations.inbox)
	}
}
