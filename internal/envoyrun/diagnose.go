package envoyrun

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	// diagnoseDelay is long enough for an Envoy that gets its endpoints to become ready.
	diagnoseDelay    = 2 * time.Second
	diagnoseTimeout  = time.Second // Covers all attempts against one EDS server.
	diagnoseInterval = time.Minute // The explanation is repeated, because the wait may be long and its cause may change.
)

// reportSlowStart explains what Envoy is waiting for if it is not ready after diagnoseDelay. The caller cancels ctx
// once Envoy is ready.
func reportSlowStart(ctx context.Context, o envoy.Options, report func(string)) {
	servers := o.EDS
	if len(servers) == 0 {
		servers = []string{envoy.DefaultGRPCServer}
		if o.API == envoy.REST {
			servers = []string{envoy.DefaultRESTServer}
		}
	}
	for delay := diagnoseDelay; backoff.Sleep(ctx, delay) == nil; delay = diagnoseInterval {
		for _, server := range servers {
			if why := diagnoseServer(ctx, server, o, diagnoseTimeout); ctx.Err() == nil {
				report(fmt.Sprintf("Envoy is waiting for endpoints from the EDS server %s: %s", server, why))
			}
		}
		if o.WaitForEDS && ctx.Err() == nil {
			report("this Envoy accepts no connections until an EDS server has configured it")
		}
	}
}

// diagnoseServer connects to an EDS server the way Envoy does, and describes what fails and which flag fixes it.
func diagnoseServer(ctx context.Context, server string, o envoy.Options, timeout time.Duration) string {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	config, err := certs.Client(certs.Files{PeerCA: o.TLS.CA, Cert: o.TLS.Cert, Key: o.TLS.Key})
	if !reload.Usable(err) {
		return err.Error()
	}
	if config == nil { // Envoy is configured without TLS.
		answer, err := sendHTTP2Preface(ctx, server, nil)
		switch {
		case errors.As(err, new(*net.OpError)) && len(answer) == 0 && !speaksTLS(ctx, server):
			return err.Error() + " (--eds may have the wrong address)"
		case len(answer) == 0 && speaksTLS(ctx, server):
			return "it requires TLS (set --tls-ca, --tls-cert and --tls-key)"
		case o.API != envoy.REST && bytes.HasPrefix(answer, []byte("HTTP/1")):
			return "this is an HTTP port (set --eds to the gRPC port, 18000 by default, or use --api rest)"
		}
		return noEndpointsYetMessage(o)
	}
	config.NextProtos, config.ServerName = []string{"h2"}, o.TLS.Name
	answer, err := sendHTTP2Preface(ctx, server, config)
	invalid, _ := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case invalid.Cert != nil && invalid.Reason == x509.Expired:
		return err.Error() + " (renew that server's --xds-cert, or its --http-cert with --api rest, or correct " +
			"this machine's clock)"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return err.Error() + " (--tls-ca must contain its CA, and --tls-name must match its name)"
	case errors.As(err, new(tls.RecordHeaderError)):
		return "it does not use TLS (leave out --tls-ca)"
	case errors.Is(err, os.ErrDeadlineExceeded) && speaksTLS(ctx, server):
		return "it accepts connections but is slow to respond (its machine or this one may be overloaded)"
	// In TLS 1.3, a server rejects a certificate after the client has finished its handshake, so the rejection
	// arrives as a failed read or write.
	case errors.As(err, new(tls.AlertError)),
		errors.As(err, new(*net.OpError)) && len(answer) == 0 && speaksTLS(ctx, server):
		return fmt.Sprintf("it rejects this Envoy's certificate: %v (check --tls-cert and --tls-key)", err)
	case err != nil && len(answer) == 0:
		return err.Error() + " (--eds may have the wrong address)"
	}
	return noEndpointsYetMessage(o)
}

// noEndpointsYetMessage describes an EDS server that Envoy can connect to.
func noEndpointsYetMessage(o envoy.Options) string {
	advice := "check that it is ready with rollcall status"
	if !o.Dynamic {
		advice += ", and check the names in --service"
	}
	return "it responds but has sent no endpoints yet (" + advice + ")"
}

// sendHTTP2Preface opens an HTTP/2 connection and returns the first bytes of the response.
func sendHTTP2Preface(ctx context.Context, server string, config *tls.Config) ([]byte, error) {
	// Use only half of the time, to leave the rest for speaksTLS.
	end, _ := ctx.Deadline()
	halfway := end.Add(-time.Until(end) / 2)
	var dialer interface {
		DialContext(ctx context.Context, network, addr string) (net.Conn, error)
	} = &net.Dialer{}
	if config != nil {
		dialer = &tls.Dialer{Config: config}
	}
	conn, err := dialer.DialContext(ctx, "tcp", server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(halfway); err != nil {
		return nil, err
	}
	// Send the client connection preface and an empty SETTINGS frame.
	if _, err := conn.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")); err != nil {
		return nil, err
	}
	b := make([]byte, 64)
	n, err := conn.Read(b)
	return b[:n], err
}

// speaksTLS reports whether the server responds to a TLS handshake.
func speaksTLS(ctx context.Context, server string) bool {
	config := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}} // #nosec G402 -- This only detects TLS and sends no data.
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", server)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil || errors.As(err, new(tls.AlertError))
}
