package gossip

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// startAnsweringServer starts an EDS server that passes queries to answer.
func startAnsweringServer(t *testing.T, answer func(context.Context, []byte) []byte, seeds ...*Pool) *Pool {
	t.Helper()
	return open(t, Options{
		Member: fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Started: time.Now(), Version: fleet.FormatVersion}, Seeds: seedOf(seeds...),
		Answer: answer,
	})
}

func echo(_ context.Context, question []byte) []byte { return append([]byte("re: "), question...) }

func TestAnEDSServerAnswersAnother(t *testing.T) {
	t.Parallel()
	p := startAnsweringServer(t, echo)
	q := startAnsweringServer(t, nil, p)
	awaitMember(t, p, q.id, hasLiveness(fleet.Alive))
	to := awaitMember(t, q, p.id, hasLiveness(fleet.Alive))
	for _, size := range []int{0, 1, 2 * message.MaxSize, maxQuerySize - len("re: ")} {
		question := bytes.Repeat([]byte{'x'}, size)
		got, err := q.Ask(t.Context(), &to, question)
		if err != nil || !bytes.Equal(got, echo(t.Context(), question)) {
			t.Errorf("a query of %d bytes got an answer of %d bytes and the error %v", size, len(got), err)
		}
	}
	if _, err := q.Ask(t.Context(), &to, make([]byte, maxQuerySize+1)); err == nil {
		t.Error("a query over the size limit was sent")
	}
	if n := len(q.pendingQueries.byNonce); n != 0 {
		t.Errorf("%d queries are still pending, want 0", n)
	}
}

// A server without Options.Answer ignores queries.
func TestUnansweredQueryTimesOut(t *testing.T) {
	t.Parallel()
	p := startAnsweringServer(t, nil)
	q := startAnsweringServer(t, nil, p)
	to := awaitMember(t, q, p.id, hasLiveness(fleet.Alive))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := q.Ask(ctx, &to, nil); !errors.Is(err, errNoAnswer) {
		t.Errorf("Ask = %v, want errNoAnswer", err)
	}
	_ = q.Close()
	if _, err := q.Ask(t.Context(), &to, nil); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestOnlyOtherEDSServersAreAnswered(t *testing.T) {
	t.Parallel()
	p := startAnsweringServer(t, func(context.Context, []byte) []byte { t.Error("the query was answered"); return nil })
	q := open(t, Options{Member: upstreamMember(), Seeds: seedOf(p)})
	awaitMember(t, p, q.id, hasLiveness(fleet.Alive))
	for who, sender := range map[string]uuid.UUID{"an upstream": q.id, "an unknown member": uuid.New(), "the server itself": p.id} {
		err := p.dispatch(message.Message{Kind: message.ServerQuery, Member: p.id, Sender: sender, Body: make([]byte, nonceSize)})
		if !errors.Is(err, errNotServer) {
			t.Errorf("%s: %v", who, err)
		}
	}
	if !message.ServerQuery.IsServerOnly() || !message.ServerAnswer.IsServerOnly() {
		t.Error("queries and answers do not require the EDS servers' signature")
	}
}

// An answer from another member is ignored, and so is a second answer.
func TestOnlyTheFirstAnswerOfTheQueriedServerIsAccepted(t *testing.T) {
	var q pendingQueries
	asked, nonce := uuid.New(), [nonceSize]byte{1}
	answer := q.add(nonce, asked, message.ServerAnswer)
	for _, m := range []message.Message{
		{Kind: message.ServerAnswer, Sender: uuid.New(), Body: append(nonce[:], "other"...)},
		{Kind: message.ServerAnswer, Sender: asked, Body: append(make([]byte, nonceSize), "another question"...)},
		{Kind: message.ServerAnswer, Sender: asked, Body: nonce[:3]},
		// This kind needs no signature.
		{Kind: message.LeaveAnswer, Sender: asked, Body: append(nonce[:], "of another kind"...)},
		{Kind: message.ServerAnswer, Sender: asked, Body: append(nonce[:], "first"...)},
		{Kind: message.ServerAnswer, Sender: asked, Body: append(nonce[:], "second"...)},
	} {
		q.deliver(m)
	}
	if got := string(<-answer); got != "first" {
		t.Errorf("the answer is %q", got)
	}
}

// Close must not wait for a slow answer.
func TestCloseCancelsAnswersInProgress(t *testing.T) {
	t.Parallel()
	asked := make(chan struct{})
	p := startAnsweringServer(t, func(ctx context.Context, _ []byte) []byte { close(asked); <-ctx.Done(); return nil })
	q := startAnsweringServer(t, nil, p)
	awaitMember(t, p, q.id, hasLiveness(fleet.Alive))
	to := awaitMember(t, q, p.id, hasLiveness(fleet.Alive))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { _, err := q.Ask(ctx, &to, nil); done <- err }()
	<-asked
	if err := p.Close(); err != nil {
		t.Error(err)
	}
	cancel()
	if err := <-done; !errors.Is(err, errNoAnswer) {
		t.Error(err)
	}
}

func TestQueriesOverTheConcurrencyLimitAreDropped(t *testing.T) {
	t.Parallel()
	p := startAnsweringServer(t, echo)
	q := startAnsweringServer(t, nil, p)
	awaitMember(t, p, q.id, hasLiveness(fleet.Alive))
	to := awaitMember(t, q, p.id, hasLiveness(fleet.Alive))
	if !p.answerSlots.TryAcquire(maxConcurrentAnswers) {
		t.Fatal("cannot acquire all answer slots")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := q.Ask(ctx, &to, nil); !errors.Is(err, errNoAnswer) {
		t.Errorf("Ask over the limit = %v, want errNoAnswer", err)
	}
	p.answerSlots.Release(maxConcurrentAnswers)
	if _, err := q.Ask(t.Context(), &to, nil); err != nil {
		t.Errorf("Ask with free slots = %v, want nil", err)
	}
}
