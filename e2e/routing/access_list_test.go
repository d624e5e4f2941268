package routing

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	office   = "198.51.100.0/24"
	inOffice = "198.51.100.7"
)

func forEachListenerWithLogins(t *testing.T, test func(*testing.T, listenerKind)) {
	harness.Parallel(t)
	for _, kind := range []listenerKind{dynamicListener, httpsListener} {
		t.Run(string(kind), func(t *testing.T) {
			harness.Parallel(t)
			test(t, kind)
		})
	}
}

// expect sends a request with the header lines on a new connection, and checks its status.
func (f *frontProxy) expect(want int, headers ...string) harness.Response {
	f.T.Helper()
	got := f.exchange(f.T, strings.Join(append([]string{"GET / HTTP/1.1", "Host: " + appHost}, headers...), "\r\n"))
	if got.StatusCode != want {
		f.T.Errorf("with %q and %q: status %d, want %d: %s", f.proxyHeader, headers, got.StatusCode, want, got.Text)
	}
	return got
}

func as(user, password string) string { return "Authorization: " + harness.BasicAuth(user, password) }

func TestPasswordsAreGeneratedRevokedAndReplacedWithoutAChangedListener(t *testing.T) {
	forEachListenerWithLogins(t, func(t *testing.T, kind listenerKind) {
		f := newFrontProxy(t, kind)
		first := f.SetLogin(appHost, "--users", "ann,bob")
		if got := f.expect(http.StatusUnauthorized).Header.Get("WWW-Authenticate"); !strings.HasPrefix(got, "Basic ") {
			t.Errorf("the challenge is %q", got)
		}
		f.expect(http.StatusUnauthorized, as("ann", first["bob"]))
		f.expect(http.StatusUnauthorized, "Connection: Upgrade", "Upgrade: websocket")
		seen := requestSeenByApp(f.expect(http.StatusOK, as("ann", first["ann"]), "Remote-User: root", "Remote_User: root"), t).Header
		if !slices.Equal(seen["Remote-User"], []string{"ann"}) || seen["Remote_user"] != nil || seen["Authorization"] != nil {
			t.Errorf("the application gets %v", seen)
		}

		conn := f.begin(t, "GET /echo HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nHost: "+appHost+"\r\n"+as("bob", first["bob"]))
		ws := upgradeTo(t, conn)
		connection := must.Get(f.http2Client(t).Transport.(*http.Transport).NewClientConn(t.Context(), strings.Split(f.appURL(), ":")[0], appHost+":443"))(t)
		defer connection.Close()
		callGRPC := func(user string, passwords map[string]string) (grpcStatus string) {
			req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodPost, f.appURL()+"/a.B/C", http.NoBody))(t)
			req.Header.Set("Content-Type", "application/grpc")
			req.SetBasicAuth(user, passwords[user])
			return must.Get(harness.ReadResponse(connection.RoundTrip(req)))(t).Header.Get("Grpc-Status")
		}
		const unauthenticated = "16"
		if got := callGRPC("bob", first); got != "" {
			t.Errorf("bob's gRPC call has status %s", got)
		}
		listeners := listenerCounters(f)

		if added := f.SetLogin(appHost, "--users", "ann"); len(added) > 0 {
			t.Errorf("the revocation prints passwords for %v", slices.Collect(maps.Keys(added)))
		}
		if bob, ann := callGRPC("bob", first), callGRPC("ann", first); bob != unauthenticated || ann != "" {
			t.Errorf("on the open connection, the gRPC status is %q for bob and %q for ann", bob, ann)
		}
		second := f.SetLogin(appHost, "--users", "ann:new", "--allow", office)
		f.expect(http.StatusUnauthorized, as("ann", first["ann"]))
		f.expect(http.StatusOK, as("ann", second["ann"]))
		f.SetLogin(appHost, "--forward-auth", "auto")
		f.expect(http.StatusOK)
		must.NoError(t, ws.Ping())
		if now := listenerCounters(f); now != listeners {
			t.Errorf("the listeners' counters have changed from\n%s to\n%s", listeners, now)
		}
	})
}

func listenerCounters(f *frontProxy) string {
	stats := "http://" + f.Addresses.Admin + "/stats?filter=listener_manager.listener_(added|modified|in_place)"
	got := must.Get(harness.ReadResponse(http.DefaultClient.Do(must.Get(http.NewRequestWithContext(f.T.Context(), http.MethodGet, stats, http.NoBody))(f.T))))(f.T)
	harness.AssertContains(f.T, got.Text, "listener_modified")
	return got.Text
}

func TestNoHeaderGetsACallerOntoTheAllowList(t *testing.T) {
	forEachListenerWithLogins(t, func(t *testing.T, kind listenerKind) {
		f := newFrontProxy(t, kind)
		f.SetLogin(appHost, "--allow", office)
		for _, header := range []string{"X-Forwarded-For: ", "X-Real-IP: ", "X-Envoy-External-Address: ", "Forwarded: for="} {
			harness.AssertContains(t, f.expect(http.StatusForbidden, header+inOffice).Text, "your address is not allowed")
		}
		ann := f.SetLogin(appHost, "--users", "ann")["ann"]
		if got := f.expect(http.StatusUnauthorized, "X-Forwarded-For: "+inOffice).Header.Get("WWW-Authenticate"); got == "" {
			t.Error("a caller from elsewhere is not asked for a password")
		}
		f.expect(http.StatusOK, as("ann", ann))

		f.SetLogin(appHost, "--allow", "127.0.0.1")
		seen := requestSeenByApp(f.expect(http.StatusOK, "Remote-User: ann", "Authorization: Bearer token", "X-Forwarded-For: 192.0.2.1"), t).Header
		if seen["Remote-User"] != nil || seen.Get("Authorization") != "Bearer token" {
			t.Errorf("for a listed caller, the application gets %v", seen)
		}
		if seen := requestSeenByApp(f.expect(http.StatusOK, as("ann", ann)), t).Header; seen["Authorization"] != nil {
			t.Errorf("a listed caller's password reaches the application: %v", seen)
		}
		f.expect(http.StatusUnauthorized, strings.Replace(as("ann", ann), "Basic", "basic", 1))
	})
}

func TestListedTrustedProxyLetsInOnlyTheListedCallersThatItNames(t *testing.T) {
	forEachListenerWithLogins(t, func(t *testing.T, kind listenerKind) {
		f := newFrontProxy(t, kind, "--trusted-proxies", "127.0.0.0/8")
		f.SetLogin(appHost, "--allow", office+",127.0.0.0/8,2001:db8::/48")
		f.expect(http.StatusForbidden)
		for _, value := range []string{inOffice, "192.0.2.1, " + inOffice, "2001:db8::1"} {
			f.expect(http.StatusOK, "X-Forwarded-For: "+value)
		}
		for _, value := range []string{"", "unknown", "192.0.2.1", "192.0.2.1:4711", inOffice + ", 192.0.2.1", inOffice + ", unknown"} {
			f.expect(http.StatusForbidden, "X-Forwarded-For: "+value)
		}
	})
}

func TestAllowListUsesTheAddressInThePROXYHeader(t *testing.T) {
	forEachListenerWithLogins(t, func(t *testing.T, kind listenerKind) {
		f := newFrontProxy(t, kind, "--proxy-protocol")
		f.SetLogin(appHost, "--allow", office+",127.0.0.0/8")
		f.expect(http.StatusForbidden)
		f.expect(http.StatusForbidden, "X-Forwarded-For: "+inOffice)
		f.proxyHeader = "PROXY UNKNOWN\r\n"
		f.expect(http.StatusForbidden)
		f.expect(http.StatusForbidden, "X-Forwarded-For: "+inOffice)
		f.proxyHeader = "PROXY TCP4 " + inOffice + " 192.0.2.1 50000 443\r\n"
		f.expect(http.StatusOK)
		for _, warning := range []string{"work-in-progress", "Deprecated field", "Unknown field"} {
			if log := f.process.Log(); strings.Contains(log, warning) {
				t.Errorf("Envoy warns about its configuration:\n%s", log)
			}
		}
	})
}

// largestLists returns the flags for as many users and networks as a service can have, which begin with user0 and first.
func largestLists(first string) []string {
	users, networks := []string{}, []string{first}
	for i := range fleet.MaxUsers {
		users = append(users, fmt.Sprintf("user%d", i))
	}
	for i := 1; i < fleet.MaxNetworks; i++ {
		networks = append(networks, fmt.Sprintf("10.%d.%d.0/24", i/100, i%100*2))
	}
	return []string{"--users", strings.Join(users, ","), "--allow", strings.Join(networks, ",")}
}

func TestAccessListCoversEveryWayToAServiceAlsoWithoutAServer(t *testing.T) {
	harness.Parallel(t)
	harness.WithoutTwin(t, "the test stops every server")
	s := newLoginSite(t)
	s.startHTTPS()
	forCalls, oldEnvoy := s.newProxy(), s.newProxy()
	s.startEnvoyForCalls(forCalls)
	oldEnvoy.Options.Envoy = harness.FetchOldestEnvoy(t)
	oldEnvoy.AddDynamicEnvoy(envoy.DeltaADS, "--node-id", "outdated")
	oldEnvoy.AwaitProxied("shop", "/", http.StatusOK, "")
	s.startNamedCopy("dash", "dash", `,"forward_auth":"required","sticky":true,"retry_on":"503","routes":["dash.example.org"]`)
	s.startNamedCopy("canary", "canary", "")
	s.AwaitServedCount("canary", 1)
	s.awaitStatus("https://dash.example.org/", http.StatusServiceUnavailable)

	code, output := harness.Rollcall(t, append([]string{"set", "dash", "--server", s.Addresses.HTTP}, largestLists(office)...)...)
	passwords := harness.PrintedPasswords(output)
	if code != 0 || len(passwords) != fleet.MaxUsers {
		t.Fatalf("exit code %d and %d passwords:\n%s", code, len(passwords), output)
	}
	harness.AssertContains(t, output, "cannot check passwords and addresses (outdated)")
	awaitProblem(s, "Envoy outdated", "answers requests for dash with 503", "cannot check passwords and addresses")
	s.Rollcall("route", "set", "shop.example.org/dash", "dash")
	s.Rollcall("route", "set", "split.example.org", "dash=1", "canary=99", "--wait")
	oldEnvoy.AwaitProxied("shop.example.org", "/dash", http.StatusServiceUnavailable, "")
	oldEnvoy.AwaitProxied("shop.example.org", "/", http.StatusOK, "")

	must.NoError(t, s.server.Stop(harness.Context(t)))
	user := []string{"Authorization", harness.BasicAuth("user99", passwords["user99"])}
	for _, url := range []string{"https://dash.example.org/", "https://shop.example.org/dash/x", "https://split.example.org/"} {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			without := must.Get(harness.ReadResponse(s.send(t.Context(), method, url)))(t)
			with := must.Get(harness.ReadResponse(s.send(t.Context(), method, url, user...)))(t)
			if without.StatusCode != http.StatusUnauthorized || with.StatusCode != http.StatusOK {
				t.Errorf("%s %s: status %d without the password, and %d with it", method, url, without.StatusCode, with.StatusCode)
			}
		}
	}
	without := mustProxy(forCalls, http.MethodGet, "dash", "/", "X-Forwarded-For", inOffice)
	with := mustProxy(forCalls, http.MethodGet, "dash", "/", user...)
	if without.StatusCode != http.StatusUnauthorized || with.StatusCode != http.StatusOK {
		t.Errorf("a call has status %d without the password, and %d with it", without.StatusCode, with.StatusCode)
	}
}

func TestPasswordsOutlastExportApplyUndoAndRestoreAndAreStoredNowhere(t *testing.T) {
	harness.Parallel(t)
	withOnlyServer(t, envoy.DeltaADS, func(s *loginSite, _ envoy.API) {
		run := func(args ...string) string {
			t.Helper()
			_, output := harness.Rollcall(t, append(args, "--server", s.Addresses.HTTP)...)
			return output
		}
		if output := run("set", "shop", "--users", "ann", "--dry-run"); len(harness.PrintedPasswords(output)) > 0 {
			t.Errorf("a dry run prints a password:\n%s", output)
		}
		passwords := s.SetLogin("shop", "--users", "ann,bob", "--allow", office, "--compress")
		awaitStatus := func(user string, want int) {
			t.Helper()
			s.Eventually(fmt.Sprintf("status %d for %s", want, user), func(ctx context.Context) error {
				got, err := harness.ReadResponse(s.send(ctx, http.MethodGet, shopURL, "Authorization", harness.BasicAuth(user, passwords[user])))
				if err == nil && got.StatusCode != want {
					err = fmt.Errorf("it is %d", got.StatusCode)
				}
				return err
			})
			s.awaitStatus(shopURL, http.StatusUnauthorized)
		}
		exported, file := run("export"), filepath.Join(t.TempDir(), "fleet.yaml")
		must.NoError(t, os.WriteFile(file, []byte(exported), 0o600))
		_, hash, _ := strings.Cut(exported, "ann=")
		s.whileStopped("backup")
		s.AwaitLogLine(s.server, "client connected")
		s.SetLogin("shop", "--users", "ann")
		awaitStatus("bob", http.StatusUnauthorized)

		shopEndpoint := strings.Fields(strings.Split(run("hosts", "shop"), "127.0.0.1")[1])[0]
		for want, output := range map[string]string{
			"Users:\n  ann\n":         run("set", "shop"),
			"users (ann) or allow (":  run("why", "shop", "127.0.0.1"+shopEndpoint),
			"revokes bob":             run("audit"),
			"lets in bob":             run("diff", "-f", file, "--actor", "git"),
			"allow (" + office + ")":  run("routes"),
			"keeps its login (users ": run("undo", "shop", "--all", "--yes"),
		} {
			if !strings.Contains(output, want) || strings.Contains(output, hash[:20]) || strings.Contains(output, fleet.BuiltInLogin) {
				t.Errorf("want %q, and no raw value:\n%s", want, output)
			}
		}
		awaitStatus("ann", http.StatusOK)
		s.SetLogin("shop", "--forward-auth", "auto")
		s.Rollcall("apply", "-f", file, "--actor", "git", "--yes", "--wait")
		awaitStatus("bob", http.StatusOK)

		s.SetLogin("shop", "--users", "bob")
		awaitStatus("ann", http.StatusUnauthorized)
		s.callDuring(shopURL, func() {
			s.whileStopped("restore")
			awaitStatus("ann", http.StatusOK)
		}, http.StatusUnauthorized)
		must.NoError(t, filepath.WalkDir(s.Dir, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			if content, _ := os.ReadFile(path); strings.Contains(string(content), passwords["ann"]) {
				t.Errorf("%s has a password", path)
			}
			return nil
		}))
	})
}

func TestCommandDoesNotAddAUserWhoWasRevokedWhileItRan(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.SetLogin("dash", "--users", "ann,bob", "--ahead")
	api := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: h.Addresses.HTTP})
	slowNetwork := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPatch && !r.URL.Query().Has("dry_run") {
			h.SetLogin("dash", "--users", "ann")
		}
		api.ServeHTTP(w, r)
	}))
	defer slowNetwork.Close()

	code, output := harness.Rollcall(t, "set", "dash", "--users", "ann,bob,cy", "--server", slowNetwork.URL)
	if code == 0 || !strings.Contains(output, "another operator was first") {
		t.Errorf("exit code %d, want a conflict:\n%s", code, output)
	}
	h.AwaitWords("users (ann) ", "overrides")
}

func TestConcurrentEditsAtTwoServersBringBackNoRevokedUser(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AwaitEachOther()
	p.AddUpstream()
	p.AwaitServed(p.Service, 1)
	p.AddEnvoyOfBoth(envoy.DeltaADS)
	for round := range 6 {
		p.AwaitCommandAt(0, 0, "set "+p.Service+" --users ann,bob")
		p.AwaitCommandAt(1, 0, "set "+p.Service, "bob")
		other := [][]string{{"--allow", fmt.Sprintf("192.0.2.%d", round)}, {"--hold", fmt.Sprintf("%ds", round+1)}, {"--users", "ann:new"}}[round%3]
		var operators sync.WaitGroup
		operators.Go(func() { p.AwaitCommandAt(round%2, 0, "set "+p.Service+" --users ann") })
		operators.Go(func() { p.AwaitCommandAt(1-round%2, 0, "set "+p.Service+" "+strings.Join(other, " ")) })
		operators.Wait()
		for i := range p.At {
			p.AwaitCommandAt(i, 0, "set "+p.Service+" --reason settled --sticky=false") // A write waits for the earlier ones.
			if output := p.AwaitCommandAt(i, 0, "set "+p.Service, "ann"); strings.Contains(output, "bob") {
				t.Fatalf("after %q, server %d has bob again:\n%s", other, i, output)
			}
		}
	}
}
