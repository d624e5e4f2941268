package healthcheck

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/knock"
)

// Protocol is the way in which a Spec checks an application. The values are Consul's names for its types of check.
type Protocol string

// The values of Protocol.
const (
	HTTP Protocol = "http"
	TCP  Protocol = "tcp"
	GRPC Protocol = "grpc"
)

// Spec is a health check that an application has defined through Consul's API. It is stored, and sent to agents. URL,
// Header and Body may contain secrets, so they must not be logged or shown.
type Spec struct {
	Protocol Protocol `json:"protocol"`
	// The host that the application specified. It is sent in the request, but never decides where the check connects.
	Host    string        `json:"host,omitempty"`
	Port    uint16        `json:"port"`
	Timeout time.Duration `json:"timeout"`

	URL         string      `json:"url,omitempty"`
	Method      string      `json:"method,omitempty"` // Empty means GET.
	Header      http.Header `json:"header,omitempty"`
	Body        string      `json:"body,omitempty"`
	NoRedirects bool        `json:"no_redirects,omitempty"`

	GRPCService string `json:"grpc_service,omitempty"` // Empty means the whole server.
	GRPCUseTLS  bool   `json:"grpc_use_tls,omitempty"`

	TLSServerName string `json:"tls_server_name,omitempty"` // Empty means Host.
	TLSSkipVerify bool   `json:"tls_skip_verify,omitempty"`
}

// TLSConfig returns the configuration for a check that uses TLS.
func (s Spec) TLSConfig() *tls.Config {
	return &tls.Config{
		ServerName:         s.TLSServerName,
		InsecureSkipVerify: s.TLSSkipVerify, // #nosec G402 -- The application chooses this for its own check.
	}
}

// Outcome classifies the result of running a Spec.
type Outcome string

// The values of Outcome.
const (
	Passed      Outcome = "passed"
	Warned      Outcome = "warned"      // The application answered with status 429.
	Failed      Outcome = "failed"      // The application answered with an error, or closed the connection.
	TimedOut    Outcome = "timed_out"   // The port accepted the connection, but no answer followed.
	Refused     Outcome = "refused"     // The port refused the connection.
	Unreachable Outcome = "unreachable" // The attempt to connect got no answer.
	Skipped     Outcome = "skipped"     // The check was not made, so nothing is known about the application.
)

// Connected reports whether the check's port accepted the connection.
func (o Outcome) Connected() bool {
	switch o {
	case Passed, Warned, Failed, TimedOut:
		return true
	}
	return false
}

// Result is the result of running a Spec.
type Result struct {
	Outcome Outcome `json:"outcome"`
	// A human-readable line. It contains no secret from the Spec and nothing from the body of the response.
	Output string `json:"output,omitempty"`
}

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Runner runs Specs.
type Runner struct {
	Dial DialFunc
}

// Run checks the application on machine, which is an IP address or "localhost". It connects to no other host, even
// after a redirect.
func (r Runner) Run(ctx context.Context, spec Spec, machine string) Result {
	ctx, cancel := context.WithTimeout(ctx, spec.Timeout)
	defer cancel()
	address := net.JoinHostPort(machine, strconv.Itoa(int(spec.Port)))
	result := r.run(ctx, spec, machine, address)
	switch spec.Protocol {
	case HTTP:
		result.Output = describeRequest(spec) + ": " + result.Output
	case GRPC:
		result.Output = "gRPC check " + address + ": " + result.Output
	default:
		result.Output = "TCP connect " + address + ": " + result.Output
	}
	return result
}

func (r Runner) run(ctx context.Context, spec Spec, machine, address string) Result {
	if spec.Protocol == TCP { // See Knock.
		ctx = knock.Context(ctx)
	}
	conn, err := r.connect(ctx, machine, strconv.Itoa(int(spec.Port)))
	switch {
	case isLocalShortage(err):
		return Result{Skipped, noConnectionAvailable}
	case errors.Is(err, syscall.ECONNREFUSED):
		return Result{Refused, address + " refuses connections"}
	case err != nil:
		return Result{Unreachable, address + " did not accept a connection in time"}
	}
	defer conn.Close()
	switch {
	case spec.Protocol == TCP:
		return Result{Passed, "Success"}
	case spec.Protocol == HTTP:
		return r.checkHTTP(ctx, conn, spec, machine)
	case spec.Protocol == GRPC:
		return checkGRPC(ctx, conn, spec)
	default:
		return Result{Skipped, "this kind of check is not supported here"}
	}
}

// connect opens a connection to a port of machine. It does not resolve "localhost", because without an entry in the
// hosts file, DNS could answer with the address of another machine.
func (r Runner) connect(ctx context.Context, machine, port string) (net.Conn, error) {
	if !strings.EqualFold(machine, "localhost") {
		return r.Dial(ctx, "tcp", net.JoinHostPort(machine, port))
	}
	conn, err := r.Dial(ctx, "tcp", net.JoinHostPort("127.0.0.1", port))
	if errors.Is(err, syscall.ECONNREFUSED) {
		// If this fails too, the first error is returned, because the machine may not have IPv6.
		if conn, err := r.Dial(ctx, "tcp", net.JoinHostPort("::1", port)); err == nil {
			return conn, nil
		}
	}
	return conn, err
}

const noConnectionAvailable = "no connection is available for the check"

// isLocalShortage reports whether this machine has run out of file descriptors or ports, which says nothing about the
// application.
func isLocalShortage(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.EADDRNOTAVAIL)
}

// describeRequest omits the URL's credentials and query, either of which may be secret.
func describeRequest(spec Spec) string {
	method := spec.Method
	if method == "" {
		method = http.MethodGet
	}
	u, err := url.Parse(spec.URL)
	if err != nil {
		return "HTTP " + method
	}
	return "HTTP " + method + " " + u.Scheme + "://" + u.Host + u.EscapedPath()
}

// maxRedirects is how many redirects a check follows, as in Consul.
const maxRedirects = 10

var (
	errTooManyRedirects = errors.New("too many redirects")
	errForeignRedirect  = errors.New("it redirects to another host, and checks connect only to the registered machine")
)

// checkHTTP sends the request over conn, and opens a new connection to machine for each redirect.
func (r Runner) checkHTTP(ctx context.Context, conn net.Conn, spec Spec, machine string) Result {
	req, err := http.NewRequestWithContext(ctx, spec.Method, spec.URL, strings.NewReader(spec.Body))
	if err != nil {
		return Result{Failed, "the request is not valid"}
	}
	req.Header = http.Header{"User-Agent": {UserAgent}, "Accept": {"text/plain, text/*, */*"}}
	for name, values := range spec.Header {
		req.Header[http.CanonicalHeaderKey(name)] = values
	}
	if host := req.Header.Get("Host"); host != "" {
		req.Host = host
	}
	var usedConn atomic.Bool
	client := http.Client{
		Transport: &http.Transport{
			DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
				if !usedConn.Swap(true) {
					return conn, nil
				}
				_, port, _ := net.SplitHostPort(address) // The transport always passes a host and a port.
				return r.connect(ctx, machine, port)
			},
			TLSClientConfig:        spec.TLSConfig(),
			TLSHandshakeTimeout:    spec.Timeout,
			DisableKeepAlives:      true,
			DisableCompression:     true,
			MaxResponseHeaderBytes: MaxResponseSize,
		},
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			switch {
			case spec.NoRedirects:
				return http.ErrUseLastResponse
			case len(via) > maxRedirects:
				return errTooManyRedirects
			case !staysOnMachine(next.URL, req.URL, machine):
				return errForeignRedirect
			}
			return nil
		},
	}
	resp, err := client.Do(req)
	if err != nil {
		return resultOfError(ctx, resp, err)
	}
	DrainBody(resp)
	switch {
	case Healthy(resp):
		return Result{Passed, describeStatus(resp)}
	case resp.StatusCode == http.StatusTooManyRequests:
		return Result{Warned, describeStatus(resp)}
	default:
		return Result{Failed, describeStatus(resp)}
	}
}

// staysOnMachine reports whether a redirect leads to the machine that is being checked. Names are not resolved. Another
// name with the same port is assumed to be the application's canonical name.
func staysOnMachine(next, first *url.URL, machine string) bool {
	if strings.EqualFold(next.Hostname(), first.Hostname()) || next.Hostname() == machine {
		return true
	}
	_, err := netip.ParseAddr(next.Hostname())
	return err != nil && next.Port() == first.Port()
}

// describeStatus uses the standard text of the status, because the application's own text is not trusted.
func describeStatus(resp *http.Response) string {
	return strings.TrimSpace(fmt.Sprint(resp.StatusCode, " ", http.StatusText(resp.StatusCode)))
}

// resultOfError describes a request that failed. It does not quote err, which contains the whole URL. redirect is the
// response that was not followed, if any.
func resultOfError(ctx context.Context, redirect *http.Response, err error) Result {
	for _, known := range []error{errTooManyRedirects, errForeignRedirect} {
		if errors.Is(err, known) && redirect != nil {
			return Result{Failed, describeStatus(redirect) + ": " + known.Error()}
		}
	}
	if isLocalShortage(err) {
		return Result{Skipped, noConnectionAvailable}
	}
	// The text of this error contains the current time, and every change of the output is saved and replicated.
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return Result{Failed, "the certificate has expired or is not yet valid"}
	}
	if invalid, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return Result{Failed, "set TLSServerName or TLSSkipVerify: " + invalid.Err.Error()}
	}
	if ctx.Err() != nil {
		return Result{TimedOut, "no response in time"}
	}
	return Result{Failed, "the connection ended without a valid response"}
}
