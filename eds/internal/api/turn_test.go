package api

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/peers/turn"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
)

func turnsOfOnlyServer() func(context.Context) (turn.End, error) {
	return turn.New(turn.Options{Roster: func() roster.List { return nil }}).Take
}

const fileWithOneSetting = `{"services":{"myservice":{"lb_policy":"round_robin"}}}`

func TestRealWritesReportTheirRecordsAndWarnIfTheyHadNoTurn(t *testing.T) {
	for _, c := range []struct{ method, path, body string }{
		{"PATCH", hostByID, `{"state":"drain"}`},
		{"PUT", "/declared/127.0.0.1", fileWithOneSetting},
	} {
		r := newRig(t)
		var turns []turn.Stamps
		end := func(written turn.Stamps) error {
			turns = append(turns, written)
			return errors.New("nobody answered")
		}
		r.restartWith(func(o *Options) { o.TakeTurn = func(context.Context) (turn.End, error) { return end, nil } })
		r.must(200, c.method, c.path+"?dry_run=true", c.body)
		if got := r.must(200, c.method, c.path, c.body).body; !strings.Contains(got, "because nobody answered") {
			t.Errorf("%s has no warning: %s", c.path, got)
		}
		active, _ := r.store.Active()
		if len(turns) != 1 || turns[0][active[0].Key.ID()] != active[0].Stamp {
			t.Errorf("%s ended the turns %v, want one with the stamp of %+v", c.path, turns, active[0])
		}
	}
}

func TestPreconditionOfAFileSeesAWriteThatArrivesDuringTheWaitForATurn(t *testing.T) {
	r := newRig(t)
	etag := r.must(200, "PUT", "/declared/127.0.0.1", fileWithOneSetting).header.Get("ETag")
	hasInterfered := false
	r.restartWith(func(o *Options) {
		o.TakeTurn = func(ctx context.Context) (turn.End, error) {
			if !hasInterfered {
				hasInterfered = true
				r.must(200, "PUT", "/declared/127.0.0.1", strings.Replace(fileWithOneSetting, "round_robin", "maglev", 1))
			}
			return turnsOfOnlyServer()(ctx)
		}
	})
	r.must(412, "PUT", "/declared/127.0.0.1", fileWithOneSetting, "If-Match", etag)
}

func TestWriteWhoseCallerHungUpBeforeItsTurnIsNotStored(t *testing.T) {
	r := newRig(t)
	r.restartWith(func(o *Options) {
		o.TakeTurn = func(context.Context) (turn.End, error) { return nil, context.Canceled }
	})
	r.must(503, "PATCH", hostByID, `{"state":"drain"}`)
	if active, _ := r.store.Active(); len(active) > 0 {
		t.Errorf("the store has %+v", active)
	}
}
