package run

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// CheckGRPCSpec makes the gRPC check of a Consul registration over conn. It implements healthcheck.Runner.CheckGRPC
// without the gRPC library, which the rollcall binary does not link. Its output quotes nothing that the application has
// sent.
func CheckGRPCSpec(ctx context.Context, conn net.Conn, spec healthcheck.Spec) healthcheck.Result {
	var usedConn atomic.Bool
	transport := &http.Transport{
		Protocols: new(http.Protocols),
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			if usedConn.Swap(true) {
				return nil, net.ErrClosed
			}
			return conn, nil
		},
		TLSClientConfig:        spec.TLSConfig(),
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: healthcheck.MaxResponseSize,
	}
	scheme := "http://"
	if spec.GRPCUseTLS {
		scheme = "https://"
	}
	transport.Protocols.SetHTTP2(spec.GRPCUseTLS)
	transport.Protocols.SetUnencryptedHTTP2(!spec.GRPCUseTLS)
	authority := net.JoinHostPort(cmp.Or(spec.Host, "localhost"), strconv.Itoa(int(spec.Port)))
	req, err := http.NewRequestWithContext(ctx, http.MethodPost,
		scheme+authority+healthMethod, bytes.NewReader(encodeHealthRequest(spec.GRPCService)))
	if err != nil {
		return healthcheck.Result{Outcome: healthcheck.Failed, Output: "the address is not valid"}
	}
	req.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}, "User-Agent": {"rollcall-probe"}}
	var body []byte
	resp, err := transport.RoundTrip(req)
	if err == nil {
		defer resp.Body.Close()
		body, err = io.ReadAll(io.LimitReader(resp.Body, maxHealthResponse))
	}
	switch {
	case err == nil:
		return resultOfHealthResponse(resp, body)
	case ctx.Err() != nil:
		return healthcheck.Result{Outcome: healthcheck.TimedOut, Output: "no response in time"}
	default:
		return healthcheck.Result{
			Outcome: healthcheck.Failed,
			Output:  "no valid response: if the application is running, check GRPCUseTLS and TLSSkipVerify",
		}
	}
}

// encodeHealthRequest returns a HealthCheckRequest, whose only field is the service, with gRPC's 5-byte prefix.
func encodeHealthRequest(service string) []byte {
	var message []byte
	if service != "" {
		const serviceTag = 1<<3 | 2 // Field 1, which is prefixed with its length.
		message = append(binary.AppendUvarint([]byte{serviceTag}, uint64(len(service))), service...)
	}
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
}

func resultOfHealthResponse(resp *http.Response, body []byte) healthcheck.Result {
	status, err := healthStatus(resp, body)
	code, _ := strconv.ParseUint(cmp.Or(resp.Trailer.Get("Grpc-Status"), resp.Header.Get("Grpc-Status")), 10, 8)
	switch {
	case err == nil && status == "SERVING":
		return healthcheck.Result{Outcome: healthcheck.Passed, Output: "success"}
	case err == nil:
		return healthcheck.Result{Outcome: healthcheck.Failed, Output: status}
	case code != 0:
		return healthcheck.Result{Outcome: healthcheck.Failed, Output: "gRPC status code " + strconv.FormatUint(code, 10)}
	default:
		return healthcheck.Result{Outcome: healthcheck.Failed, Output: "the response is not from a gRPC health service"}
	}
}
