package agent

import (
	"context"
	"crypto/ed25519"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// An agent that starts finds containers that an earlier one has registered.
func TestWhatIsNotCheckedYetIsNotSaidToHaveEnded(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	tab := newTestTable(t, ctx, io.Discard)
	slow, err := net.Listen("tcp", "127.0.0.1:0") // never answers a request
	if err != nil {
		t.Fatal(err)
	}
	defer slow.Close()
	checked := testEndpoint("1")
	checked.Health, checked.DirectAddr = "/healthz", netip.MustParseAddrPort(slow.Addr().String())
	tab.setContainers([]containers.Endpoint{checked}, nil)
	now, complete := tab.entries()
	if e := now[at]; !complete || e.State != agentproto.Starting || e.Instance != checked.Instance {
		t.Errorf("EDS servers get %+v, and that this is all: %t", now, complete)
	}
}

func TestTableIsNotAllWhileAContainerIsUnread(t *testing.T) {
	tab := newTable(Options{Logger: slog.New(slog.DiscardHandler)})
	go tab.run(t.Context())
	for unread, want := range map[bool]bool{true: false, false: true} {
		tab.complete = false
		tab.setContainers(nil, []containers.Refusal{{Container: "web", InspectFailed: unread}})
		if _, complete := tab.entries(); complete != want {
			t.Errorf("with one that cannot be read: %t, the table is said to be all: %t", unread, complete)
		}
	}
}

// A container that joins a network is checked at another address.
func TestProgramThatIsCheckedElsewhereIsTheSame(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	tab := newTestTable(t, ctx, io.Discard)
	tab.cancelDrain(tab.startDrain(box))
	moved := testEndpoint("1")
	moved.DirectAddr = netip.MustParseAddrPort("192.0.2.8:8080")
	tab.setContainers([]containers.Endpoint{moved}, nil)
	if got := tab.entry(); got != " 1+1" {
		t.Errorf("EDS servers get %q", got)
	}
}

// Metadata has 512 bytes.
func TestContainerWithLongLabelsIsServedWithoutTheTagsOfItsAgent(t *testing.T) {
	tab := newTestTable(t, t.Context(), io.Discard)
	long := testEndpoint("1")
	long.Container = strings.Repeat("c", 60)
	long.Member.Endpoint.Tags = map[string]string{"a": strings.Repeat("a", 120), "b": strings.Repeat("b", 120), "c": strings.Repeat("c", 60)}
	tab.setContainers([]containers.Endpoint{long}, nil)
	now, _ := tab.entries()
	m, err := fleet.Decode(now[at].Meta)
	if err != nil || !maps.Equal(m.Endpoint.Tags, long.Member.Endpoint.Tags) {
		t.Errorf("its tags are %v, %v", m.Endpoint.Tags, err)
	}
}

func TestPortChoiceNeverDisplacesTheTagsOfTheAgent(t *testing.T) {
	announce := func(padding int, choice fleet.PortChoice) fleet.Member {
		tab := newTestTable(t, t.Context(), io.Discard)
		e := testEndpoint("1")
		e.Member.PortChoice = choice
		e.Member.Endpoint.Tags = map[string]string{
			"a": strings.Repeat("a", 120), "b": strings.Repeat("b", 120), "c": strings.Repeat("c", padding),
		}
		tab.setContainers([]containers.Endpoint{e}, nil)
		entries, _ := tab.entries()
		m, _ := fleet.Decode(entries[at].Meta) // A container that does not fit at all has no tags.
		return m
	}
	choices := make(map[fleet.PortChoice]bool)
	for padding := 1; padding <= 120; padding++ {
		with, without := announce(padding, fleet.PortRandom), announce(padding, "")
		if !maps.Equal(with.Endpoint.Tags, without.Endpoint.Tags) {
			t.Errorf("with %d more bytes, the tags are %v, want %v", padding, with.Endpoint.Tags, without.Endpoint.Tags)
		}
		choices[with.PortChoice] = true
	}
	if !choices[fleet.PortRandom] || !choices[""] {
		t.Errorf("the announced port choices are %v, want it to fit only at first", choices)
	}
}

// A signature takes longer than all else that a change of the table costs.
func TestEndpointIsSignedOnce(t *testing.T) {
	tab := newTestTable(t, t.Context(), io.Discard)
	public := make(map[string]ed25519.PublicKey)
	signed := func(service string) bool {
		t.Helper()
		now, _ := tab.entries()
		m, err := fleet.Decode(now[at].Meta)
		return err == nil && m.Service == service && fleet.VerifyEndpoint("", m, []ed25519.PublicKey{public[service]})
	}
	keys := make(map[string]ed25519.PrivateKey)
	for _, service := range []string{"shop", "cart"} {
		public[service], keys[service], _ = ed25519.GenerateKey(nil)
	}
	tab.opts.Keys = keys
	if !signed("shop") {
		t.Error("it has no signature")
	}
	tab.opts.Keys = map[string]ed25519.PrivateKey{"shop": keys["cart"], "cart": keys["cart"]}
	if !signed("shop") {
		t.Error("it is signed again without a reason")
	}
	other := testEndpoint("1")
	other.Member.Service = "cart"
	tab.setContainers([]containers.Endpoint{other}, nil)
	if !signed("cart") {
		t.Error("the signature for another service is not its own")
	}
}

func TestMistakeInTheLabelsIsLoggedOnceForEachRunOfAContainer(t *testing.T) {
	var log strings.Builder
	tab := newTestTable(t, t.Context(), &log)
	mistaken := testEndpoint("2")
	mistaken.Warning = "the protocol does not exist"
	for range 2 {
		tab.setContainers([]containers.Endpoint{mistaken}, nil)
	}
	if n := strings.Count(log.String(), mistaken.Warning); n != 1 {
		t.Errorf("the warning was logged %d times:\n%s", n, log.String())
	}
}
