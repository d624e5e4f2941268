package run

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// checkGRPC returns a check that queries grpc.health.v1 for the whole server. Like checkHTTP, it uses a new
// connection each time.
func checkGRPC(addr netip.AddrPort, baseURL string, config *tls.Config) func(context.Context) error {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	protocols.SetHTTP2(true)
	client := &http.Client{Transport: &http.Transport{
		DialContext:       new(healthcheck.MySQLGuard).Protect(hostos.Dial),
		Protocols:         protocols,
		DisableKeepAlives: true,
		TLSClientConfig:   config,
	}}
	return func(ctx context.Context) error {
		req, err := healthcheck.NewGRPCRequest(ctx, baseURL, "")
		if err != nil {
			return err
		}
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		status, err := healthcheck.ReadServingStatus(resp)
		if err == nil && status != "SERVING" {
			err = notServingError{addr, status}
		}
		return err
	}
}

// notServingError is the result of a gRPC check whose response has another status than SERVING.
type notServingError struct {
	addr   netip.AddrPort
	status string // The name of a ServingStatus, such as NOT_SERVING.
}

func (e notServingError) Error() string { return fmt.Sprintf("%s reports %s", e.addr, e.status) }
