package localfleet

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// API is a client for an EDS server's HTTP API. It is safe for concurrent use.
type API struct {
	BaseURL string // The scheme, host and port.
	HTTP    *http.Client
}

// NewAPI returns a client for the EDS server whose HTTP address is addr.
func NewAPI(addr string) *API { return NewAPIVia(addr, nil) }

// Dial opens a connection, like net.Dialer.DialContext.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// NewAPIVia is like NewAPI, but opens its connections with dial. A nil dial selects the default dialer.
func NewAPIVia(addr string, dial Dial) *API {
	return &API{BaseURL: "http://" + addr, HTTP: &http.Client{
		Transport: &http.Transport{DisableKeepAlives: dial == nil, DialContext: dial},
		Timeout:   RequestTimeout,
	}}
}

// Do sends a request and returns the status and body of the response. A non-empty body is sent as JSON.
func (a *API) Do(ctx context.Context, method, path, body string) (int, string, error) {
	req, err := http.NewRequestWithContext(ctx, method, a.BaseURL+path, bytes.NewBufferString(body))
	if err != nil {
		return 0, "", err
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := a.HTTP.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, "", fmt.Errorf("%s %s: %w", method, path, err)
	}
	return resp.StatusCode, string(b), nil
}

// Expect is like Do, but returns an error unless the status of the response is wantStatus.
func (a *API) Expect(ctx context.Context, wantStatus int, method, path, body string) (string, error) {
	status, got, err := a.Do(ctx, method, path, body)
	if err != nil {
		return "", err
	}
	if status != wantStatus {
		return "", fmt.Errorf("%s %s: status %d, not %d: %s", method, path, status, wantStatus, strings.TrimSpace(got))
	}
	return got, nil
}

// Get requests path, expects status 200, and decodes the JSON response into v.
func (a *API) Get(ctx context.Context, path string, v any) error {
	body, err := a.Expect(ctx, http.StatusOK, http.MethodGet, path, "")
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(body), v); err != nil {
		return fmt.Errorf("GET %s: %w", path, err)
	}
	return nil
}

// Service is the response to GET /edsservice/{service}.
type Service struct {
	Mode  string `json:"mode"`
	Hosts []Host `json:"hosts"`
}

// Host is one endpoint of a Service.
type Host struct {
	IP     string    `json:"ip_address"`
	Port   int       `json:"port"`
	ID     string    `json:"id"`
	Source string    `json:"source"`
	State  string    `json:"state"`
	Served bool      `json:"served"`
	Since  time.Time `json:"since"`
}

// Service fetches one service. It returns the zero Service if the service does not exist.
func (a *API) Service(ctx context.Context, name string) (Service, error) {
	var s Service
	path := "/edsservice/" + name
	status, body, err := a.Do(ctx, http.MethodGet, path, "")
	switch {
	case err != nil:
		return s, err
	case status == http.StatusNotFound:
		return s, nil
	case status != http.StatusOK:
		return s, fmt.Errorf("GET %s: status %d: %s", path, status, body)
	}
	if err := json.Unmarshal([]byte(body), &s); err != nil {
		return s, fmt.Errorf("GET %s: %w", path, err)
	}
	return s, nil
}

// Ready returns nil if the EDS server is ready to serve xDS clients.
func (a *API) Ready(ctx context.Context) error {
	_, err := a.Expect(ctx, http.StatusOK, http.MethodGet, "/readyz", "")
	return err
}

// HostList returns the body of a POST or PUT request that lists endpoints on the given loopback ports.
func HostList(ports ...int) string {
	type host struct {
		IP   string `json:"ip_address"`
		Port int    `json:"port"`
	}
	list := struct {
		Hosts []host `json:"hosts"`
	}{Hosts: []host{}}
	for _, p := range ports {
		list.Hosts = append(list.Hosts, host{"127.0.0.1", p})
	}
	b, _ := json.Marshal(list) // Encoding strings and integers cannot fail.
	return string(b)
}
