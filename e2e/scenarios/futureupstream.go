package scenarios

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// FutureUpstream simulates an upstream from a future release: its gossip metadata has fields that this version does not
// know. It runs in this process.
type FutureUpstream struct {
	ID   uuid.UUID
	pool *gossip.Pool
	srv  *http.Server
	done chan struct{} // Closed when srv has stopped.
}

// NewFutureUpstream starts an upstream that responds with its ID, and joins the gossip pool through seed.
func NewFutureUpstream(pool, seed, service string) (*FutureUpstream, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	u := &FutureUpstream{ID: uuid.New(), done: make(chan struct{})}
	u.srv = &http.Server{ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(fleet.IDHeader, u.ID.String())
			_, _ = io.WriteString(w, u.ID.String())
		})}
	u.pool, err = gossip.Start(gossip.Options{
		Fleet: pool,
		Bind:  netip.MustParseAddrPort("127.0.0.1:0"),
		Seeds: []string{seed},
		Member: fleet.Member{
			ID:       u.ID,
			Role:     fleet.RoleUpstream,
			Started:  time.Now(),
			Service:  service,
			Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort(ln.Addr().String()), Weight: 1, Health: fleet.Healthy},
			Probe:    fleet.Probe{Kind: fleet.ProbeHTTP, Path: fleet.DefaultHealthPath},
			Unknown:  `"y":250,"later":{"than":["this",1]}`,
		},
	})
	if err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	go func() {
		defer close(u.done)
		_ = u.srv.Serve(ln) // Serve returns when Close is called.
	}()
	return u, nil
}

// Leave leaves the gossip pool gracefully.
func (u *FutureUpstream) Leave(ctx context.Context) error { return u.pool.Leave(ctx) }

// Close stops gossiping and shuts down the HTTP server.
func (u *FutureUpstream) Close() {
	_ = u.pool.Close()
	_ = u.srv.Close()
	<-u.done
}
