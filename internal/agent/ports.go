package agent

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// maxPortConnections limits the open connections on each port.
const maxPortConnections = 2000

// Ports are the addresses where local applications register, using the same API as on an EDS server. They must be
// loopback addresses, because requests to them need no token.
type Ports struct {
	HTTP       netip.AddrPort // The zero value disables the port.
	Consul     bool           // Whether the address in the HTTP field also serves the Consul API.
	ConsulHTTP netip.AddrPort // Serves only the Consul API, and implies Consul. The zero value disables it.
}

// openPort is a listener and the URL paths that it serves.
type openPort struct {
	net.Listener
	paths []string
}

// Check returns an error if other machines could reach a port.
func (p Ports) Check() error {
	check := func(name opterr.Name, addr netip.AddrPort) error {
		if !addr.IsValid() || addr.Addr().Unmap().IsLoopback() {
			return nil
		}
		return opterr.Errorf("%s %s can be reached from other machines, which could then register endpoints for "+
			"this one: use a loopback address, such as 127.0.0.1:%d", name, addr, addr.Port())
	}
	return errors.Join(check("HTTP", p.HTTP), check("ConsulHTTP", p.ConsulHTTP))
}

// open starts listening on the ports. openPort.serve closes them.
func (p Ports) open(ctx context.Context) (opened []openPort, err error) {
	if err := p.Check(); err != nil {
		return nil, err
	}
	paths := []string{regapi.RegisterPath}
	if p.Consul || p.ConsulHTTP.IsValid() {
		paths = slices.Concat(paths, regapi.ConsulPaths)
	}
	for _, port := range []struct {
		name  opterr.Name
		at    netip.AddrPort
		paths []string
	}{{"HTTP", p.HTTP, paths}, {"ConsulHTTP", p.ConsulHTTP, regapi.ConsulPaths}} {
		if !port.at.IsValid() {
			continue
		}
		lis, err := hostos.From(ctx).Listen("tcp", port.at.String())
		if err != nil {
			for _, p := range opened {
				_ = p.Close()
			}
			return nil, opterr.ListenError(port.name, port.at, err)
		}
		opened = append(opened, openPort{netutil.LimitListener(lis, maxPortConnections), port.paths})
	}
	return opened, nil
}

// serve passes requests for the port's paths to r and rejects all others. When ctx is done, it gives requests in flight
// a short time to finish.
func (p openPort) serve(ctx context.Context, r *relay) {
	mux := http.NewServeMux()
	for _, path := range p.paths {
		mux.Handle(path, r)
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, req *http.Request) {
		writeError(w, req, http.StatusNotFound,
			"no such path %s: an agent only serves %sSERVICE/IP:PORT and, with --consul, the Consul API; send "+
				"other requests to an EDS server", req.URL.Path, regapi.RegisterPath)
	})
	server := &http.Server{
		Handler:           mux,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       15 * time.Second,
		WriteTimeout:      responseWriteTimeout,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          slog.NewLogLogger(r.logger.Handler(), slog.LevelDebug),
	}
	r.logger.Info("accepting registrations from local applications", "address", p.Addr())
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() {
		if err := server.Serve(p); !errors.Is(err, http.ErrServerClosed) {
			r.logger.Error("the registration port has closed; restart the agent", "address", p.Addr(), "err", err)
		}
	})
	<-ctx.Done()
	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if server.Shutdown(shutdownCtx) != nil {
		_ = server.Close()
	}
}
