package autohttps

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

const shop = "shop.example.test"

func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, savedFile{})
}

func issue(t *testing.T, validity time.Duration) sitekeys.Certificate {
	t.Helper()
	ca, err := certs.NewCA("test", 0)
	if err != nil {
		t.Fatal(err)
	}
	chain, key, err := ca.Issue(certs.Leaf{Hosts: []string{shop}, Validity: validity})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	return sitekeys.Certificate{Host: shop, Chain: string(chain), Key: string(key), IssuedAt: time.Now().UTC()}
}

// runKeeper runs a Keeper for the given time. One of its servers hangs, and the other always gives the same answer.
func runKeeper(t *testing.T, dir string, d time.Duration, response sitekeys.Response, failure error) *Keeper {
	t.Helper()
	k, err := Open(Options{
		Dir:     dir,
		Servers: func() []string { return []string{"hung", "working"} },
		Fetch: func(ctx context.Context, server string, _ sitekeys.Request) (sitekeys.Response, error) {
			if server == "hung" {
				<-ctx.Done()
				return sitekeys.Response{}, sitekeys.ErrNotEnabled
			}
			return response, failure
		},
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	k.Run(ctx)
	return k
}

func offer(certificates ...sitekeys.Certificate) sitekeys.Response {
	return sitekeys.Response{Certificates: certificates, Hosts: []string{shop}, Thumbprint: "fleet"}
}

func TestKeeperNeverGoesBackToAnOlderCertificate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "https")
	synctest.Test(t, func(t *testing.T) {
		older, newer, mismatched := issue(t, 90*time.Hour), issue(t, 45*time.Hour), issue(t, time.Hour)
		mismatched.Key = older.Key
		runKeeper(t, dir, time.Second, offer(older), nil)
		runKeeper(t, dir, time.Second, offer(newer), nil)
		for name, k := range map[string]*Keeper{
			"an older certificate": runKeeper(t, dir, time.Minute, offer(older), nil),
			"the wrong key":        runKeeper(t, dir, time.Minute, offer(mismatched), nil),
			"nothing":              runKeeper(t, dir, time.Minute, sitekeys.Response{}, nil),
			"an error":             runKeeper(t, dir, time.Minute, sitekeys.Response{}, errors.New("refused")),
		} {
			if !slices.Equal(k.Certificates(), []sitekeys.Certificate{newer}) {
				t.Errorf("after a restart, a server that sends %s has displaced the certificate", name)
			}
		}
	})
	for _, path := range []string{dir, filepath.Join(dir, fileName)} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("other users may read %s: %v", path, err)
		}
	}
}

func TestExpiredCertificateIsRemovedOnceItsRouteHasGone(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		if k := runKeeper(t, dir, 5*time.Minute, offer(issue(t, time.Minute)), nil); len(k.Certificates()) != 1 {
			t.Error("the certificate of a routed host was removed")
		}
		if k := runKeeper(t, dir, time.Minute, sitekeys.Response{}, nil); len(k.Certificates()) != 0 {
			t.Error("the certificate is still there")
		}
	})
}

func TestProblemSaysWhyNoCertificateArrives(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		for want, failure := range map[string]error{
			"": nil,
			"cannot fetch certificates: no EDS server runs with --auto-https": sitekeys.ErrNotEnabled,
			"cannot fetch certificates: working: 403":                         errors.New("403"),
		} {
			if got := runKeeper(t, dir, time.Minute, sitekeys.Response{}, failure).Problem(time.Now()); got != want {
				t.Errorf("the problem is %q, want %q", got, want)
			}
		}
	})
}

func TestCertificateIsServedAlthoughItCannotBeSaved(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, fileName), 0o700); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		k := runKeeper(t, dir, time.Second, offer(issue(t, time.Hour)), nil)
		if problem := k.Problem(time.Now()); len(k.Certificates()) != 1 || !strings.Contains(problem, "cannot save") {
			t.Errorf("there are %d certificates, and the problem is %q", len(k.Certificates()), problem)
		}
	})
}

func TestChallengesAreAnsweredForTheFleetAndForAnotherClient(t *testing.T) {
	certbot := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/known") {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, "known.certbot")
	}))
	defer certbot.Close()
	thumbprints := map[string]string{shop: "fleet"}
	handler := ChallengeHandler(func(host string) string { return thumbprints[host] },
		netip.MustParseAddrPort(certbot.Listener.Addr().String()))
	for _, test := range []struct{ host, token, want string }{
		{shop, "a-B_1", "a-B_1.fleet"},
		{"Shop.example.test:80", "a", "a.fleet"},
		{shop, "known", "known.certbot"},
		{"other.example.test", "known", "known.certbot"},
		{"other.example.test", "a", ""},
		{shop, "%3Cscript%3E", ""},
		{shop, "a/b", ""},
		{shop, "", ""},
	} {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://"+test.host+sitekeys.ChallengePath+test.token, nil))
		isRight := w.Code == http.StatusNotFound
		if test.want != "" {
			isRight = w.Body.String() == test.want && w.Header().Get("X-Content-Type-Options") == "nosniff"
		}
		if !isRight {
			t.Errorf("%s with the token %q gets %d %q, want %q", test.host, test.token, w.Code, w.Body, test.want)
		}
	}
}
