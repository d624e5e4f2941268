package gossip

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// server starts an EDS server that sends to got whatever other servers share with it.
func server(t *testing.T, got chan []byte, seeds ...*Pool) *Pool {
	t.Helper()
	return open(t, Options{
		Member: fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Started: time.Now(), Version: fleet.FormatVersion}, Seeds: seedOf(seeds...),
		Shared: func(_ *fleet.Member, b []byte) {
			select {
			case got <- b:
			default:
			}
		},
	})
}

func TestShareDeliversDataUpToTheSizeLimit(t *testing.T) {
	t.Parallel()
	got := make(chan []byte, 1)
	p := server(t, got)
	q := server(t, nil, p)
	awaitMember(t, p, q.id, hasLiveness(fleet.Alive))
	to := awaitMember(t, q, p.id, hasLiveness(fleet.Alive))
	for _, size := range []int{0, 1, message.MaxSize, MaxShare} {
		want := bytes.Repeat([]byte{'x'}, size)
		if err := q.Share(&to, want); err != nil {
			t.Fatal(err)
		}
		if b := <-got; !bytes.Equal(b, want) {
			t.Errorf("shared %d bytes, but received %d different bytes", size, len(b))
		}
	}
	if err := q.Share(&to, make([]byte, MaxShare+1)); err == nil {
		t.Error("data over the size limit was sent")
	}
}

func TestShareIsAcceptedOnlyFromOtherEDSServers(t *testing.T) {
	got := make(chan []byte, 1)
	p := server(t, got)
	q := open(t, Options{Member: upstreamMember(), Seeds: seedOf(p)})
	awaitMember(t, p, q.id, hasLiveness(fleet.Alive))
	for who, sender := range map[string]uuid.UUID{"an upstream": q.id, "an unknown member": uuid.New(), "the server itself": p.id} {
		err := p.dispatch(message.Message{Kind: message.Share, Member: p.id, Sender: sender, Body: []byte("x")})
		if err == nil || !strings.Contains(err.Error(), "only EDS servers") {
			t.Errorf("%s: %v", who, err)
		}
	}
	if len(got) > 0 {
		t.Error("the shared data was accepted")
	}
}

// It is normal for an EDS server that has just started to share data before the others know it.
func TestShareFromAnUnknownMemberIsLoggedAtDebugLevel(t *testing.T) {
	t.Parallel()
	log := newLogRecorder(slog.LevelDebug)
	p := open(t, Options{Logger: log.logger(), Shared: func(*fleet.Member, []byte) { t.Error("the shared data was accepted") }})
	p.receive(message.Message{Kind: message.Share, Member: p.id, Sender: uuid.New(), Body: []byte("x")}.Encode())
	log.wait(t, "level=DEBUG", "ignored a message from an unknown member")
}

func TestShareMessagesHaveALargerSizeLimit(t *testing.T) {
	for kind := message.Missing; kind <= message.Share; kind++ {
		_, err := message.Decode(message.Message{Kind: kind, Body: make([]byte, message.MaxSize)}.Encode())
		if long := kind == message.Share; (err == nil) != long {
			t.Errorf("kind %d: %v", kind, err)
		}
	}
	if _, err := message.Decode(message.Message{Kind: message.Share, Body: make([]byte, MaxShare+1)}.Encode()); err == nil {
		t.Error("a message larger than MaxShare was accepted")
	}
}
