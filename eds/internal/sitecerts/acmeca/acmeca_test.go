package acmeca_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts/acmeca"
)

// startCA starts a CA on loopback that has a renewal window for every certificate. It passes the payload of each order
// to onOrder, and sends the text "chain" for the orders that onOrder accepts. Pebble covers the regular exchange.
func startCA(t *testing.T, onOrder func(w http.ResponseWriter, r *http.Request, payload string) (accept bool)) *acmeca.CA {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		base := "https://" + r.Host
		w.Header().Set("Replay-Nonce", rand.Text())
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Location", base+"/resource")
		switch strings.Split(r.URL.Path, "/")[1] {
		case "directory":
			fmt.Fprintf(w, `{"newNonce": "%[1]s/nonce", "newAccount": "%[1]s/account", "newOrder": "%[1]s/order",
				"renewalInfo": "%[1]s/window"}`, base)
		case "account", "finalize":
			fmt.Fprintf(w, `{"status": "valid", "certificate": "%s/certificate"}`, base)
		case "order":
			var message struct{ Payload string }
			_ = json.NewDecoder(r.Body).Decode(&message)
			payload, _ := base64.RawURLEncoding.DecodeString(message.Payload)
			if onOrder(w, r, string(payload)) {
				fmt.Fprintf(w, `{"status": "ready", "finalize": "%s/finalize"}`, base)
			}
		case "certificate":
			w.Header().Set("Content-Type", "application/pem-certificate-chain")
			fmt.Fprint(w, "chain")
		case "window":
			w.Header().Set("Retry-After", "3600")
			fmt.Fprint(w, `{"suggestedWindow": {"start": "2030-01-01T00:00:00Z", "end": "2030-01-03T00:00:00Z"}}`)
		}
	}))
	t.Cleanup(server.Close)
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	ca, err := acmeca.New(server.URL+"/directory", roots, []byte("secret"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(ca.Close)
	return ca
}

func refuse(w http.ResponseWriter, status int, detail string) bool {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"type": "urn:ietf:params:acme:error:malformed", "detail": %q}`, detail)
	return false
}

var previous = &x509.Certificate{SerialNumber: big.NewInt(7), AuthorityKeyId: []byte("issuer")}

func renew(ctx context.Context, t *testing.T, ca *acmeca.CA) ([]byte, *sitecerts.CAError) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	chain, err := ca.Order(ctx, "shop.example.test", key, previous)
	failure, _ := errors.AsType[*sitecerts.CAError](err)
	return chain, failure
}

func TestRetryAfterIsObeyedAndReported(t *testing.T) {
	until := time.Now().Add(3 * time.Hour)
	for status, value := range map[int]string{429: "10800", 503: until.UTC().Format(http.TimeFormat)} {
		var orders atomic.Int32
		_, err := renew(t.Context(), t, startCA(t, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
			orders.Add(1)
			w.Header().Set("Retry-After", value)
			return refuse(w, status, "slow down")
		}))
		if err == nil || !err.IsUnavailable || err.RetryAfter.Sub(until).Abs() > 5*time.Minute || err.Error() != "the CA says: slow down" {
			t.Errorf("status %d gives %#v", status, err)
		}
		if orders.Load() != 1 {
			t.Errorf("after status %d, the CA has received %d orders", status, orders.Load())
		}
	}
}

func TestOrderIsRepeatedWithoutTheCertificateThatItReplaces(t *testing.T) {
	var wasNamed atomic.Bool
	chain, err := renew(t.Context(), t, startCA(t, func(w http.ResponseWriter, _ *http.Request, payload string) bool {
		if strings.Contains(payload, `"replaces"`) {
			wasNamed.Store(true)
			return refuse(w, http.StatusInternalServerError, "unknown certificate")
		}
		return true
	}))
	if err != nil || string(chain) != "chain" || !wasNamed.Load() {
		t.Errorf("the result is %q and %v; the old certificate was named: %t", chain, err, wasNamed.Load())
	}
}

func TestBusyCAIsAskedAgainToReplaceTheCertificate(t *testing.T) {
	t.Parallel()
	var orders atomic.Int32
	_, err := renew(t.Context(), t, startCA(t, func(w http.ResponseWriter, _ *http.Request, payload string) bool {
		if !strings.Contains(payload, `"replaces"`) {
			t.Error("an order does not name the old certificate")
		}
		return orders.Add(1) > 3 || refuse(w, http.StatusServiceUnavailable, "busy")
	}))
	if err != nil {
		t.Error(err)
	}
}

func TestRefusedHostCountsAsAFailure(t *testing.T) {
	_, err := renew(t.Context(), t, startCA(t, func(w http.ResponseWriter, _ *http.Request, _ string) bool {
		return refuse(w, http.StatusBadRequest, "forbidden by policy")
	}))
	if err == nil || err.IsUnavailable {
		t.Errorf("the error is %#v", err)
	}
}

func TestOrderEndsWithItsContextIfTheCAHangs(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	_, err := renew(ctx, t, startCA(t, func(_ http.ResponseWriter, r *http.Request, _ string) bool {
		cancel()
		<-r.Context().Done()
		return false
	}))
	if err == nil || !errors.Is(err, context.Canceled) {
		t.Errorf("the error is %v", err)
	}
}

func TestRenewalWindowIsRead(t *testing.T) {
	window, askAgain, err := startCA(t, nil).RenewalWindow(t.Context(), previous)
	if err != nil || window.End.Sub(window.Start) != 48*time.Hour || time.Until(askAgain) < 50*time.Minute {
		t.Errorf("the result is %v, %s and %v", window, askAgain, err)
	}
}

// A change to the derivation would give upgraded servers another account than their peers.
func TestAccountDependsOnlyOnTheSecret(t *testing.T) {
	thumbprint, err := startCA(t, nil).Thumbprint()
	if want := "wvJBgK2OfUj4IJSKDEKKCpnXenAIrgjX0PxrhDeG4kk"; err != nil || thumbprint != want {
		t.Errorf("the thumbprint is %q, want %q: %v", thumbprint, want, err)
	}
}
