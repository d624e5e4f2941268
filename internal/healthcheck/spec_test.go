package healthcheck

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// serve starts an application on loopback, and returns its port.
func serve(t *testing.T, useTLS bool, h http.HandlerFunc) uint16 {
	t.Helper()
	server := httptest.NewUnstartedServer(h)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	if useTLS {
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(server.Close)
	return netip.MustParseAddrPort(server.Listener.Addr().String()).Port()
}

func TestHTTPCheckSendsWhatWasDefinedAndStaysOnTheMachine(t *testing.T) {
	second := strconv.Itoa(int(serve(t, false, func(http.ResponseWriter, *http.Request) {})))
	app := func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		body, _ := io.ReadAll(r.Body)
		allowed := map[string]bool{
			"/ok":      true,
			"/named":   strings.HasPrefix(r.Host, "shop.test:"),
			"/virtual": r.Host == "virtual.test",
			"/basic":   user == "admin" && password == "secret",
			"/post":    r.Method == http.MethodPost && r.Header.Get("X-Key") == "secret" && string(body) == "ping",
		}
		switch {
		case r.URL.Query().Has("to"):
			http.Redirect(w, r, r.URL.Query().Get("to"), http.StatusFound)
		case r.URL.Path == "/loop":
			http.Redirect(w, r, "/loop", http.StatusFound)
		case r.URL.Path == "/busy":
			w.WriteHeader(http.StatusTooManyRequests)
		case !allowed[r.URL.Path]:
			http.Error(w, "secret", http.StatusServiceUnavailable)
		}
	}
	port, tlsPort := serve(t, false, app), serve(t, true, app)
	host := "shop.test:" + strconv.Itoa(int(port))
	tlsURL := "https://shop.test:" + strconv.Itoa(int(tlsPort)) + "/named"
	runner := Runner{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		if !strings.HasPrefix(address, "127.0.0.1:") {
			t.Errorf("the check tried to connect to %s", address)
			return nil, net.ErrClosed
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
	for name, tt := range map[string]struct {
		spec    Spec
		outcome Outcome
		output  string
	}{
		"plain":       {Spec{URL: "http://" + host + "/ok?key=secret"}, Passed, "HTTP GET http://" + host + "/ok: 200 OK"},
		"failing":     {Spec{URL: "http://" + host + "/down"}, Failed, "503 Service Unavailable"},
		"busy":        {Spec{URL: "http://" + host + "/busy"}, Warned, "429 Too Many Requests"},
		"host name":   {Spec{URL: "http://" + host + "/named"}, Passed, "200"},
		"host header": {Spec{URL: "http://" + host + "/virtual", Header: http.Header{"host": {"virtual.test"}}}, Passed, "200"},
		"credentials": {Spec{URL: "http://admin:secret@" + host + "/?to=/basic"}, Passed, "200"},
		"method, header and body": {
			Spec{URL: "http://" + host + "/post", Method: "POST", Header: http.Header{"x-key": {"secret"}}, Body: "ping"},
			Passed, "HTTP POST",
		},
		"redirect to another port":    {Spec{URL: "http://" + host + "/?to=http://shop.test:" + second}, Passed, "200"},
		"redirect to another address": {Spec{URL: "http://" + host + "/?to=http://127.0.0.2:" + second}, Failed, "302 Found: it redirects to another host"},
		"redirect to another site":    {Spec{URL: "http://" + host + "/?to=https://login.test/"}, Failed, "another host"},
		"redirects disabled":          {Spec{URL: "http://" + host + "/?to=/ok", NoRedirects: true}, Failed, "302 Found"},
		"redirect loop":               {Spec{URL: "http://" + host + "/loop"}, Failed, "too many redirects"},
		"unverified TLS":              {Spec{URL: tlsURL, Port: tlsPort, TLSSkipVerify: true}, Passed, "200"},
		"untrusted certificate":       {Spec{URL: tlsURL, Port: tlsPort}, Failed, "TLSSkipVerify"},
	} {
		spec := tt.spec
		if spec.Protocol, spec.Timeout = HTTP, time.Minute; spec.Port == 0 {
			spec.Port = port
		}
		got := runner.Run(t.Context(), spec, "127.0.0.1")
		if got.Outcome != tt.outcome || !strings.Contains(got.Output, tt.output) || strings.Contains(got.Output, "secret") {
			t.Errorf("%s: got %+v, want %s with %q and no secret", name, got, tt.outcome, tt.output)
		}
	}
}

func TestCheckDistinguishesAHungApplicationFromAFailureToConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, dialErr := range map[Outcome]error{
			TimedOut: nil, Refused: syscall.ECONNREFUSED, Unreachable: syscall.EHOSTUNREACH, Skipped: syscall.EMFILE,
		} {
			runner := Runner{Dial: func(context.Context, string, string) (net.Conn, error) {
				conn, _ := net.Pipe()
				return conn, dialErr
			}}
			spec := Spec{Protocol: HTTP, URL: "http://shop.test/", Port: 80, Timeout: time.Second}
			if got := runner.Run(t.Context(), spec, "10.0.0.7"); got.Outcome != want {
				t.Errorf("got %+v, want %s", got, want)
			}
		}
	})
}

func TestLocalhostIsNotResolved(t *testing.T) {
	for listening, want := range map[string]Outcome{"127.0.0.1:81": Passed, "[::1]:81": Passed, "": Refused} {
		runner := Runner{Dial: func(_ context.Context, _, address string) (net.Conn, error) {
			switch address {
			case listening:
				conn, _ := net.Pipe()
				return conn, nil
			case "127.0.0.1:81":
				return nil, syscall.ECONNREFUSED
			case "[::1]:81":
				return nil, syscall.EADDRNOTAVAIL // The machine has no IPv6.
			}
			t.Errorf("the check tried to connect to %s", address)
			return nil, net.ErrClosed
		}}
		if got := runner.Run(t.Context(), Spec{Protocol: TCP, Port: 81, Timeout: time.Minute}, "LocalHost"); got.Outcome != want {
			t.Errorf("with a listener at %q: got %+v, want %s", listening, got, want)
		}
	}
}

func TestRedirectWithoutAFileDescriptorSkipsTheCheck(t *testing.T) {
	port := serve(t, false, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/ok", http.StatusFound) })
	dialed := false
	runner := Runner{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		if dialed {
			return nil, syscall.EMFILE
		}
		dialed = true
		return new(net.Dialer).DialContext(ctx, network, address)
	}}
	spec := Spec{Protocol: HTTP, URL: "http://shop.test/", Port: port, Timeout: time.Minute}
	if got := runner.Run(t.Context(), spec, "127.0.0.1"); got.Outcome != Skipped {
		t.Errorf("got %+v, want %s", got, Skipped)
	}
}

func TestOutputForAnExpiredCertificateDoesNotChangeWithTime(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	cert := server.Certificate()
	resultAfter := func(d time.Duration) Result {
		_, err := cert.Verify(x509.VerifyOptions{Roots: x509.NewCertPool(), CurrentTime: cert.NotAfter.Add(d)})
		return resultOfError(t.Context(), nil, &tls.CertificateVerificationError{Err: err})
	}
	first, second := resultAfter(time.Hour), resultAfter(2*time.Hour)
	if first != second || first.Outcome != Failed || !strings.Contains(first.Output, "expired") {
		t.Errorf("the results are %+v and %+v", first, second)
	}
}

// Agents and EDS servers of different releases exchange these structs, and a Spec is also stored.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Spec{}, Result{}, LoopbackRequest{}, LoopbackReply{})
}
