package healthcheck

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
)

const (
	healthMethod = "/grpc.health.v1.Health/Check"

	// maxHealthResponse is far more than the 7 bytes of a length-prefixed HealthCheckResponse.
	maxHealthResponse = 1 << 10

	// codeDeadlineExceeded is the gRPC status code with which an application or its proxy reports a timeout.
	codeDeadlineExceeded = 4
)

// servingStatusNames holds the names of the grpc.health.v1 ServingStatus values, indexed by number.
var servingStatusNames = []string{"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"}

// checkGRPC makes a gRPC check over conn. Its output quotes nothing that the application has sent.
func checkGRPC(ctx context.Context, conn net.Conn, spec Spec) Result {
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
		MaxResponseHeaderBytes: MaxResponseSize,
	}
	scheme := "http://"
	if spec.GRPCUseTLS {
		scheme = "https://"
	}
	transport.Protocols.SetHTTP2(spec.GRPCUseTLS)
	transport.Protocols.SetUnencryptedHTTP2(!spec.GRPCUseTLS)
	authority := net.JoinHostPort(cmp.Or(spec.Host, "localhost"), strconv.Itoa(int(spec.Port)))
	req, err := NewGRPCRequest(ctx, scheme+authority, spec.GRPCService)
	if err != nil {
		return Result{Outcome: Failed, Output: "the address is not valid"}
	}
	if spec.GRPCUseTLS && spec.TLSServerName != "" { // gRPC's clients do this too, and a proxy may route by that name.
		req.Host = spec.TLSServerName
	}
	req.Header.Set("User-Agent", UserAgent)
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
		return Result{Outcome: TimedOut, Output: "no response in time"}
	default:
		return Result{
			Outcome: Failed,
			Output:  "no valid response: if the application is running, check GRPCUseTLS and TLSSkipVerify",
		}
	}
}

// NewGRPCRequest returns a call to grpc.health.v1, which must be sent over HTTP/2. The empty service means the whole
// server. The call is written by hand, because the gRPC library would add 4 MB to every rollcall run process.
func NewGRPCRequest(ctx context.Context, baseURL, service string) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost,
		baseURL+healthMethod, bytes.NewReader(encodeHealthRequest(service)))
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	return req, nil
}

// ReadServingStatus returns the status, such as "SERVING", in the response to a request from NewGRPCRequest. Its error
// may quote the application.
func ReadServingStatus(resp *http.Response) (string, error) {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxHealthResponse))
	if err != nil {
		return "", err
	}
	return healthStatus(resp, body)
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

func resultOfHealthResponse(resp *http.Response, body []byte) Result {
	status, err := healthStatus(resp, body)
	code, _ := strconv.ParseUint(cmp.Or(resp.Trailer.Get("Grpc-Status"), resp.Header.Get("Grpc-Status")), 10, 8)
	switch {
	case err == nil && status == "SERVING":
		return Result{Outcome: Passed, Output: "success"}
	case err == nil:
		return Result{Outcome: Failed, Output: status}
	case code == codeDeadlineExceeded:
		return Result{Outcome: TimedOut, Output: "no response in time"}
	case code != 0:
		return Result{Outcome: Failed, Output: "gRPC status code " + strconv.FormatUint(code, 10)}
	default:
		return Result{Outcome: Failed, Output: "the response is not from a gRPC health service"}
	}
}

// healthStatus returns the serving status in a response. The gRPC status code is in the trailers, or in the headers if
// there is no body.
func healthStatus(resp *http.Response, body []byte) (string, error) {
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s answers %s, which is not gRPC", healthMethod, resp.Status)
	}
	from := resp.Trailer
	if from.Get("Grpc-Status") == "" {
		from = resp.Header
	}
	if code := from.Get("Grpc-Status"); code != "0" {
		why, err := url.PathUnescape(from.Get("Grpc-Message"))
		if err != nil {
			why = from.Get("Grpc-Message")
		}
		return "", fmt.Errorf("%s fails with gRPC's code %q: %s", healthMethod, code, why)
	}
	return parseServingStatus(body)
}

// parseServingStatus decodes a HealthCheckResponse, whose first field is the status. The body is gRPC's 5-byte prefix (a
// compression flag and the length), the protobuf tag of field 1 as a varint (1<<3), and one byte for the status. Like any
// protobuf decoder, it ignores further fields.
func parseServingStatus(body []byte) (string, error) {
	if len(body) == 5 { // proto3 omits zero values.
		return servingStatusNames[0], nil
	}
	hasStatus := len(body) >= 7 && body[0] == 0 && body[5] == 1<<3
	if !hasStatus || int(body[6]) >= len(servingStatusNames) {
		return "", errors.New("the response is not a grpc.health.v1 HealthCheckResponse")
	}
	return servingStatusNames[body[6]], nil
}
