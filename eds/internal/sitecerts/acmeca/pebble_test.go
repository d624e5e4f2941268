package acmeca_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts/acmeca"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// The tests in this file order from Pebble, through a proxy that adds the faults of real CAs.

// The prefixes of Pebble's paths.
const (
	directoryPath     = "/dir"
	noncePath         = "/nonce-plz"
	accountPath       = "/sign-me-up"
	newOrderPath      = "/order-plz"
	authorizationPath = "/authZ/"
	challengePath     = "/chalZ/"
	finalizePath      = "/finalize-order/"
	orderPath         = "/my-order/"
	certificatePath   = "/certZ/"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startPebble returns a handler that forwards to a new Pebble, which accepts every challenge without contacting the host.
func startPebble(t *testing.T) http.Handler {
	t.Helper()
	prereq.Program(t, "pebble", "pebble")
	t.Parallel()
	authority, err := certs.NewCA("Pebble's server", 0)
	check(t, err)
	chain, key, err := authority.Issue(certs.Leaf{Hosts: []string{"127.0.0.2"}})
	check(t, err)
	// The port stays reserved on one loopback address while Pebble uses it on another.
	reserved, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = reserved.Close() })
	address := fmt.Sprint("127.0.0.2:", reserved.Addr().(*net.TCPAddr).Port)

	cmd := exec.CommandContext(t.Context(), "pebble", "-config", "config")
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PEBBLE_VA_ALWAYS_VALID=1", "PEBBLE_VA_NOSLEEP=1", "PEBBLE_AUTHZREUSE=0", "PEBBLE_WFE_NONCEREJECT=0"}
	config := fmt.Appendf(nil, `{"pebble": {"listenAddress": %q, "certificate": "chain", "privateKey": "key"}}`, address)
	for name, content := range map[string][]byte{"config": config, "chain": chain, "key": key} {
		check(t, os.WriteFile(filepath.Join(cmd.Dir, name), content, 0o600))
	}
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			check(t, conn.Close())
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("Pebble has not started: %v", err)
		}
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority.PEM)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	t.Cleanup(transport.CloseIdleConnections)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: address})
	proxy.Transport = transport
	return proxy
}

// fault makes the proxy answer some requests itself.
type fault struct {
	path   string // The prefix of the affected requests.
	skip   int32  // How many of them pass first.
	times  int32  // How many of them then get the answer. Zero means all.
	answer http.HandlerFunc
}

// outcome is the result of an order.
type outcome struct {
	err *sitecerts.CAError
	log string
}

// orderThrough places one order with a new account. It checks that the fault has occurred, that Pebble has received at
// most one order, and that a certificate is for the order's key.
func orderThrough(ctx context.Context, t *testing.T, pebble http.Handler, f fault) outcome {
	t.Helper()
	var matched, orders atomic.Int32
	proxy := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, f.path) {
			if n := matched.Add(1) - f.skip; n > 0 && (f.times == 0 || n <= f.times) {
				f.answer(w, r)
				return
			}
		}
		if r.URL.Path == newOrderPath {
			orders.Add(1)
		}
		pebble.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	roots := x509.NewCertPool()
	roots.AddCert(proxy.Certificate())
	var log bytes.Buffer
	// Package acme caches directories by URL, and ports are reused.
	unique := rand.Text()
	ca, err := acmeca.New(proxy.URL+directoryPath+"?"+unique, roots, []byte(unique), slog.New(slog.NewTextHandler(&log, nil)))
	check(t, err)
	defer ca.Close()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	ctx, cancel := context.WithTimeout(ctx, 90*time.Second)
	defer cancel()
	chain, err := ca.Order(ctx, "shop.example.test", key, nil)
	if matched.Load() <= f.skip || orders.Load() > 1 {
		t.Errorf("there were %d requests for %s, and %d orders", matched.Load(), f.path, orders.Load())
	}
	if failure, ok := errors.AsType[*sitecerts.CAError](err); ok {
		return outcome{failure, log.String()}
	}
	check(t, err)
	block, _ := pem.Decode(chain)
	if block == nil {
		t.Fatalf("the chain is %q", chain)
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	check(t, err)
	if !key.PublicKey.Equal(leaf.PublicKey) {
		t.Error("the certificate is for another key")
	}
	return outcome{log: log.String()}
}

func problem(status int, retryAfter string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", retryAfter)
		refuse(w, status, "injected")
	}
}

// forEachFault runs the subtests all at once, because they mostly wait.
func forEachFault(t *testing.T, faults map[string]fault, test func(*testing.T, fault)) {
	var wg sync.WaitGroup
	for name, f := range faults {
		wg.Go(func() { t.Run(name, func(t *testing.T) { test(t, f) }) })
	}
	wg.Wait()
}

func TestOrderSurvivesAnErrorAtAnyStep(t *testing.T) {
	pebble := startPebble(t)
	afterProcessing := func(answer http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			pebble.ServeHTTP(httptest.NewRecorder(), r)
			answer(w, r)
		}
	}
	disconnect := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	var sinceCSR atomic.Int32
	outageAfterCSR := func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasPrefix(r.URL.Path, finalizePath) && sinceCSR.CompareAndSwap(0, 1):
			afterProcessing(problem(503, "1"))(w, r)
		case sinceCSR.Load() > 0 && strings.HasPrefix(r.URL.Path, orderPath) && sinceCSR.Add(1) <= 5:
			problem(404, "")(w, r)
		default:
			pebble.ServeHTTP(w, r)
		}
	}
	faults := map[string]fault{
		"outage after the CSR was accepted":     {path: "/", answer: outageAfterCSR},
		"503 after the CSR was accepted":        {path: finalizePath, times: 1, answer: afterProcessing(problem(503, "1"))},
		"502 after the CSR was accepted":        {path: finalizePath, times: 1, answer: afterProcessing(problem(502, ""))},
		"disconnect after the CSR was accepted": {path: finalizePath, times: 1, answer: afterProcessing(disconnect)},
		"disconnects at the download":           {path: certificatePath, times: 4, answer: disconnect},
		"error pages at the download":           {path: certificatePath, times: 2, answer: http.NotFound},
		"404 during the validation":             {path: authorizationPath, skip: 1, times: 1, answer: problem(404, "")},
	}
	for _, path := range []string{
		directoryPath, noncePath, accountPath, newOrderPath, authorizationPath, challengePath, finalizePath, orderPath, certificatePath,
	} {
		faults["503 at "+path] = fault{path: path, times: 1, answer: problem(503, "2")}
		faults["404 at "+path] = fault{path: path, times: 1, answer: problem(404, "")}
	}
	forEachFault(t, faults, func(t *testing.T, f fault) {
		if got := orderThrough(t.Context(), t, pebble, f); got.err != nil {
			t.Error(got.err)
		}
	})
}

func TestOrderSurvivesRejectedNoncesAtAnyStep(t *testing.T) {
	pebble := startPebble(t)
	rejectNonce := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprint(w, `{"type": "urn:ietf:params:acme:error:badNonce", "detail": "injected"}`)
	}
	faults := map[string]fault{}
	for _, path := range []string{accountPath, newOrderPath, authorizationPath, challengePath, finalizePath, orderPath, certificatePath} {
		faults[path] = fault{path: path, times: 3, answer: rejectNonce}
	}
	forEachFault(t, faults, func(t *testing.T, f fault) {
		if got := orderThrough(t.Context(), t, pebble, f); got.err != nil {
			t.Error(got.err)
		}
	})
}

func TestLastingErrorOfTheCAIsNotTheHostsFault(t *testing.T) {
	pebble := startPebble(t)
	forEachFault(t, map[string]fault{
		"paused name":  {path: newOrderPath, answer: problem(429, "")},
		"lost order":   {path: authorizationPath, answer: problem(404, "")},
		"maintenance":  {path: challengePath, answer: problem(503, "600")},
		"cannot issue": {path: finalizePath, answer: problem(500, "")},
	}, func(t *testing.T, f fault) {
		got := orderThrough(t.Context(), t, pebble, f)
		if got.err == nil || !got.err.IsUnavailable || got.err.Error() != "the CA says: injected" {
			t.Errorf("the error is %#v: %[1]v", got.err)
		}
	})
}

func TestCAThatStopsRespondingIsNotTheHostsFault(t *testing.T) {
	pebble := startPebble(t)
	ctx, endOrder := context.WithCancel(t.Context())
	defer endOrder()
	var lost atomic.Int32
	got := orderThrough(ctx, t, pebble, fault{path: "/", answer: func(w http.ResponseWriter, r *http.Request) {
		if lost.Load() == 0 && !strings.HasPrefix(r.URL.Path, challengePath) {
			pebble.ServeHTTP(w, r)
			return
		}
		if lost.Add(1) == 5 { // The first try of the step has sent three requests.
			endOrder()
		}
		panic(http.ErrAbortHandler)
	}})
	if got.err == nil || !got.err.IsUnavailable {
		t.Errorf("the error is %#v: %[1]v", got.err)
	}
}

// authorizationWithError answers with an authorization whose challenge has failed with a 404 from the host.
func authorizationWithError(status string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"status": %[1]q, "challenges": [{"type": "http-01", "status": %[1]q,
			"error": {"status": 404, "detail": "injected"}}]}`, status)
	}
}

func TestOrderThatUsesUpALimitCountsAsAFailure(t *testing.T) {
	pebble := startPebble(t)
	forEachFault(t, map[string]fault{
		"failed challenge": {path: authorizationPath, skip: 1, answer: authorizationWithError("invalid")},
		"refused CSR":      {path: finalizePath, answer: problem(403, "")},
		"lost certificate": {path: certificatePath, answer: problem(503, "600")},
	}, func(t *testing.T, f fault) {
		got := orderThrough(t.Context(), t, pebble, f)
		if got.err == nil || got.err.IsUnavailable || got.err.Error() != "the CA says: injected" {
			t.Errorf("the error is %#v: %[1]v", got.err)
		}
	})
}

func TestErrorOfAPendingChallengeIsShown(t *testing.T) {
	pebble := startPebble(t)
	ctx, endOrder := context.WithCancel(t.Context())
	defer endOrder()
	var polls atomic.Int32
	got := orderThrough(ctx, t, pebble, fault{path: authorizationPath, skip: 1, answer: func(w http.ResponseWriter, r *http.Request) {
		if polls.Add(1) == 3 {
			endOrder()
		}
		authorizationWithError("pending")(w, r)
	}})
	if got.err == nil || got.err.IsUnavailable || got.err.Error() != "the CA says: injected" {
		t.Errorf("the error is %#v: %[1]v", got.err)
	}
}

func TestAccountURLIsLoggedEvenIfTheOrderFails(t *testing.T) {
	got := orderThrough(t.Context(), t, startPebble(t), fault{path: newOrderPath, answer: problem(403, "")})
	if !strings.Contains(got.log, "/my-account/") {
		t.Errorf("the log is %q", got.log)
	}
}
