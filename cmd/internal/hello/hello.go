// Package hello is the sample upstream: an HTTP server that answers with its own id, so that
// a user can see which upstream served a request. It shows everything that a program has
// to do to join a fleet.
package hello

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// readHeaderTimeout bounds the time a client may take to send its request's headers.
const readHeaderTimeout = 10 * time.Second

// Options configure Run. Service.Name and Listen are required.
type Options struct {
	Service upstream.Service
	Listen  netip.AddrPort    // port 0 picks a free one
	Pool    []upstream.Option // seeds, keys and so on
	Logger  *slog.Logger      // nil discards

	// Ready is called from Run's goroutine once the server is registered, with
	// its address and its id. It may be nil.
	Ready func(addr netip.AddrPort, id uuid.UUID)
}

// Run serves until ctx ends, then drains, leaves the pool, finishes the requests
// in flight and returns nil.
func Run(ctx context.Context, opts Options) error {
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	var lc net.ListenConfig
	ln, err := lc.Listen(ctx, "tcp", opts.Listen.String())
	if err != nil {
		return opterr.Listen(opterr.Name("Listen"), opts.Listen, err)
	}
	reg, err := upstream.Register(ctx, ln, opts.Service, append(slices.Clone(opts.Pool), upstream.WithLogger(opts.Logger))...)
	if err != nil {
		return errors.Join(err, ln.Close())
	}
	addr := reg.Member().Endpoint.Addr
	opts.Logger.Info("serving", "address", addr, "id", reg.ID())
	if opts.Ready != nil {
		opts.Ready(addr, reg.ID())
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	return reg.Serve(ctx, &http.Server{
		Protocols:         protocols,
		Handler:           handler(reg.ID),
		ReadHeaderTimeout: readHeaderTimeout,
		ErrorLog:          slog.NewLogLogger(opts.Logger.Handler(), slog.LevelWarn),
	})
}

// handler answers every path except the health path, which upstream answers, with the
// current id: 36 characters and no newline. gRPC programs can call grpc.health.v1.
func handler(id func() uuid.UUID) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if strings.HasPrefix(req.Header.Get("Content-Type"), "application/grpc") {
			answerGRPC(w, req)
			return
		}
		w.Header().Set("Content-Type", "text/plain")
		io.WriteString(w, id().String()) // an error means that the client has disconnected
	})
}
