package probe

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/sys/knock"
)

// NewFirstCheck returns a function that performs one health check of an endpoint that no Prober watches yet. It is safe for
// concurrent use. It remembers MySQL's ports, because a rejected registration is repeated.
func NewFirstCheck(dial healthcheck.DialFunc) func(context.Context, fleet.Member) error {
	var mysql healthcheck.MySQLGuard
	return func(ctx context.Context, m fleet.Member) error {
		err := checkOnce(ctx, mysql.ProtectAs(m.Service, dial), m)
		if err != nil && m.Probe.Kind == fleet.ProbeHTTP && mysql.HasGreeted(m.Service, m.Endpoint.Addr.String()) {
			return fmt.Errorf("%s is MySQL or MariaDB, which cannot pass an HTTP check: use the check tcp", m.Endpoint.Addr)
		}
		return err
	}
}

func checkOnce(ctx context.Context, dial healthcheck.DialFunc, m fleet.Member) error {
	if m.Probe.Kind == fleet.ProbeNone {
		return nil
	}
	if m.Probe.Kind == fleet.ProbeTCP { // See healthcheck.Knock.
		ctx = knock.Context(ctx)
	}
	addr := m.Endpoint.Addr.String()
	conn, err := dial(ctx, "tcp", addr)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED) && !m.Endpoint.Addr.Addr().IsLoopback():
		return fmt.Errorf("%s refuses connections: "+
			"the application must listen on this address or on all interfaces, not only on 127.0.0.1", addr)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%s refuses connections", addr)
	case err != nil:
		return fmt.Errorf("%s did not accept a connection in time", addr)
	case m.Probe.Kind == fleet.ProbeTCP:
		return conn.Close()
	}
	defer conn.Close()
	if end, ok := ctx.Deadline(); ok {
		_ = conn.SetDeadline(end) // This cannot fail on an open connection.
	}
	if m.Protocol == fleet.ProtocolHTTPS {
		if conn, err = healthcheck.StartTLS(ctx, conn); err != nil {
			return fmt.Errorf("%s did not complete a TLS handshake, which the protocol https requires", addr)
		}
	}
	return checkHTTPHealth(conn, addr, m.Probe.Path)
}

// checkHTTPHealth sends one health check over conn. Users with the viewer role can read its error, so the error
// contains neither text from the application nor the query string, which may hold a secret.
func checkHTTPHealth(conn io.ReadWriter, addr, path string) error {
	resp, err := healthcheck.Get(conn, addr, path)
	if _, isSendError := errors.AsType[*healthcheck.SendError](err); isSendError {
		return fmt.Errorf("cannot send a request to %s", addr)
	}
	safePath, _, _ := strings.Cut(path, "?")
	scheme := "http"
	if _, isTLS := conn.(*tls.Conn); isTLS {
		scheme = "https"
	}
	if err != nil {
		return fmt.Errorf("GET %s://%s%s did not respond in time", scheme, addr, safePath)
	}
	defer healthcheck.DrainBody(resp)
	if !healthcheck.Healthy(resp) {
		return fmt.Errorf("GET %s://%s%s answers %s", scheme,
			addr, safePath, strings.TrimSpace(fmt.Sprint(resp.StatusCode, " ", http.StatusText(resp.StatusCode))))
	}
	return nil
}
