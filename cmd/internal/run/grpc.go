package run

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
)

const (
	healthMethod = "/grpc.health.v1.Health/Check"

	// maxHealthResponse is far above the 7 bytes of a HealthCheckResponse with its prefix.
	maxHealthResponse = 1 << 10
)

// servingStatus has the names of grpc.health.v1's ServingStatus by its numbers.
var servingStatus = []string{"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"}

// checkGRPC asks grpc.health.v1 about the whole server. One unary call is an HTTP/2 request with
// five bytes, for which the gRPC library would add 4 MB to every process that run wraps. It uses a
// new connection each time, as checkHTTP does.
func checkGRPC(addr netip.AddrPort) func(context.Context) error {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	client := &http.Client{Transport: &http.Transport{Protocols: protocols, DisableKeepAlives: true}}
	return func(ctx context.Context) error {
		const emptyRequest = "\x00\x00\x00\x00\x00" // not compressed, 0 bytes long
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr.String()+healthMethod, bytes.NewReader([]byte(emptyRequest)))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/grpc")
		req.Header.Set("Te", "trailers")
		resp, err := client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(io.LimitReader(resp.Body, maxHealthResponse))
		if err != nil {
			return err
		}
		status, err := healthStatus(resp, body)
		if err == nil && status != "SERVING" {
			err = fmt.Errorf("%s reports %s", addr, status)
		}
		return err
	}
}

// healthStatus returns the status in a response. A call that fails has its code in the trailers, or
// in the headers if there is no body.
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
	return parseServing(body)
}

// parseServing reads a HealthCheckResponse, whose only field is the status: number 1, a varint.
func parseServing(body []byte) (string, error) {
	if len(body) == 5 { // proto3 leaves out a zero
		return servingStatus[0], nil
	}
	if len(body) != 7 || body[0] != 0 || body[5] != 1<<3 || int(body[6]) >= len(servingStatus) {
		return "", errors.New("the answer is no HealthCheckResponse of grpc.health.v1")
	}
	return servingStatus[body[6]], nil
}
