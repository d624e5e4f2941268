package sitekeys

import (
	"bufio"
	"bytes"
	"context"
	"crypto/subtle"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

const (
	// Path takes a POST with a Request. It shares the path of the reports, because 0.10.0 uses that one.
	Path = "/clients/certificates"

	// bindingHeader carries a value that only the two ends of the TLS connection know. See RFC 9266.
	bindingHeader = "X-Rollcall-Channel-Binding"

	exchangeTimeout = 4 * time.Second
	maxResponseSize = 32 << 20 // In bytes.
)

// ErrNotEnabled means that a server has no automatic certificates.
var ErrNotEnabled = errors.New("it does not run with --auto-https")

// Dial opens a TLS connection to an EDS server's API, and presents the caller's certificate.
type Dial func(ctx context.Context, server string) (*tls.Conn, error)

// Exchange sends a request to the API at server, which is an ip:port, and decodes the response as a T.
func Exchange[T any](ctx context.Context, dial Dial, server string, request Request) (response T, err error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err != nil {
		return response, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+server+Path, bytes.NewReader(body))
	if err != nil {
		return response, err
	}
	conn, err := dial(ctx, server)
	if err != nil {
		return response, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.NetConn().Close() })()
	binding, err := channelBinding(new(conn.ConnectionState()))
	if err != nil {
		return response, err
	}
	req.Header.Set(bindingHeader, binding)
	req.Header.Set("Content-Type", "application/json")
	req.Close = true
	if err := req.Write(conn); err != nil {
		return response, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxResponseSize)), req)
	if err != nil {
		return response, err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		err = json.NewDecoder(resp.Body).Decode(&response)
		return response, err
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return response, ErrNotEnabled
	}
	var problem client.Problem
	_ = json.NewDecoder(resp.Body).Decode(&problem) // The status is reported in any case.
	return response, fmt.Errorf("%s: %.300s", resp.Status, client.Printable(problem.Detail))
}

// IsBound reports whether r was written by the process at the other end of its TLS connection, and not just forwarded.
func IsBound(r *http.Request) bool {
	if r.TLS == nil || !r.TLS.HandshakeComplete {
		return false
	}
	want, err := channelBinding(r.TLS)
	return err == nil && subtle.ConstantTimeCompare([]byte(r.Header.Get(bindingHeader)), []byte(want)) == 1
}

func channelBinding(state *tls.ConnectionState) (string, error) {
	material, err := state.ExportKeyingMaterial("EXPORTER-Channel-Binding", nil, 32)
	return base64.RawURLEncoding.EncodeToString(material), err
}
