package api

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

const registering = "/register/shop/127.0.0.1:9000"

// identified lets the requests of r come from id.
func (r *rig) identified(id auth.Identity) {
	handler := New(r.opts)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		req.Header.Set("X-Actor", id.Name)
		handler.ServeHTTP(w, req.WithContext(auth.WithIdentity(req.Context(), id)))
	}))
	r.Cleanup(server.Close)
	r.url = server.URL
}

func (r *rig) registers(path, body string) client.Registration {
	r.Helper()
	got := r.do(http.MethodPut, path, body)
	var v client.Registration
	if err := json.Unmarshal([]byte(got.body), &v); err != nil || got.status != http.StatusOK {
		r.Fatalf("PUT %s %s: %d %s", path, body, got.status, got.body)
	}
	return v
}

func TestRegistrationIsTheSameHoweverItsFileIsSaved(t *testing.T) {
	textfiletest.Check(t, "{\"weight\":3,\n\"tags\":{\"raum\":\"büro\"}}\n", func(file string) (registerRequest, error) {
		return readRegistration(httptest.NewRequest(http.MethodPut, registering, strings.NewReader(file)))
	})
}

func TestOneRequestRegistersAProgram(t *testing.T) {
	r := newRig(t)
	v := r.registers(registering, `{"health":"/healthz","interval":"2 s","weight":3,"zone":"z2","tags":{"version":"v3"}}`)
	if !v.Served || v.Again < 1 || v.Expires <= v.Again || len(v.Servers) != 2 || !strings.HasPrefix(v.Servers[0], "127.0.0.1:") {
		t.Errorf("the answer is %+v", v)
	}
	if got := r.do(http.MethodGet, "/edsservice/shop", ""); !strings.Contains(got.body, `"az":"z2"`) || !strings.Contains(got.body, `"registered":{"by":"127.0.0.1","renewed":`) {
		t.Errorf("the service is %s", got.body)
	}
	if v := r.registers("/register/cart", `{"port":9001}`); !v.Served {
		t.Errorf("at the address of the connection: %+v", v)
	}
	if got := r.do(http.MethodPut, "/register/cart/127.0.0.1:9000", `{}`); got.status != http.StatusConflict || !strings.Contains(got.body, "shop") {
		t.Errorf("another service at its address, which would take it out: %d %s", got.status, got.body)
	}
	if got := r.do(http.MethodDelete, registering, ""); got.status != http.StatusNoContent {
		t.Errorf("DELETE: %d %s", got.status, got.body)
	}
	if got := r.do(http.MethodDelete, "/register/other/127.0.0.1:9000", ""); got.status != http.StatusNotFound {
		t.Errorf("DELETE for another service: %d %s", got.status, got.body)
	}
}

func TestWhatAProgramIsAnsweredSurvivesACrash(t *testing.T) {
	r := newRig(t)
	stands := func(addr netip.AddrPort) bool { // for a server that starts with the disk as it is
		restarted, err := regstore.New(regstore.Options{DB: r.disk, Logger: r.opts.Logger})
		if err != nil {
			t.Fatal(err)
		}
		return restarted.IsActive("shop", addr)
	}
	for port := range uint16(5) {
		addr := netip.AddrPortFrom(r.opts.GossipIP, 9000+port)
		if r.registers("/register/shop/"+addr.String(), `{}`); !stands(addr) {
			t.Errorf("%s is lost", addr)
		}
		if r.do(http.MethodDelete, "/register/shop/"+addr.String(), ""); stands(addr) {
			t.Errorf("%s is back", addr)
		}
	}
}

func TestAProgramIsRegisteredOnceItsPortIsOpen(t *testing.T) {
	r := newRig(t) // in which port 9 refuses
	var log strings.Builder
	r.opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
	r.identified(auth.Identity{Name: "shop", Role: auth.Registrar})
	for range 3 {
		if v := r.registers("/register/shop/127.0.0.1:9", `{}`); v.Served || v.Again != 1 || !strings.Contains(v.Cause, "refuses") {
			t.Errorf("the answer is %+v", v)
		}
	}
	if n := strings.Count(log.String(), `address=127.0.0.1:9 actor=shop err="it refuses connections"`); n != 1 {
		t.Errorf("it is logged %d times, want once:\n%s", n, &log)
	}
	if got := r.do(http.MethodGet, "/edsservice/shop", ""); got.status != http.StatusNotFound {
		t.Errorf("it is known: %s", got.body)
	}
}

func TestALoopbackAddressIsRegisteredAsOthersReachIt(t *testing.T) {
	r := newRig(t)
	r.opts.GossipIP = netip.MustParseAddr("10.0.0.5")
	server := httptest.NewServer(New(r.opts))
	defer server.Close()
	r.url = server.URL
	r.registers(registering, `{}`)
	if got := r.do(http.MethodGet, "/edsservice/shop", ""); !strings.Contains(got.body, `"ip_address":"10.0.0.5","port":9000`) {
		t.Errorf("in a pool of several machines it is %s", got.body)
	}
	if got := r.do(http.MethodDelete, registering, ""); got.status != http.StatusNoContent {
		t.Errorf("DELETE by the same address: %d %s", got.status, got.body)
	}
}

// The agent of a machine passes on what programs send there.
func TestALoopbackAddressIsOneOfTheMachineThatTheRequestComesFrom(t *testing.T) {
	r := newRig(t)
	r.opts.GossipIP = netip.MustParseAddr("10.0.0.5")
	handler := New(r.opts)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		req.RemoteAddr, req.Host = "10.0.0.7:7946", "localhost:8080"
		handler.ServeHTTP(w, req)
	}))
	defer server.Close()
	r.url = server.URL
	if v := r.registers(registering, `{}`); !v.Served || v.Servers[0] != "localhost:8080" {
		t.Errorf("the answer is %+v", v)
	}
	if got := r.do(http.MethodGet, "/edsservice/shop", ""); !strings.Contains(got.body, `"ip_address":"10.0.0.7","port":9000`) || !strings.Contains(got.body, `"registered":{"by":"10.0.0.7"`) {
		t.Errorf("the service is %s", got.body)
	}
	if got := r.do(http.MethodPut, "/register/shop/10.0.0.5:9000", `{}`); got.status != http.StatusForbidden {
		t.Errorf("the machine of the EDS server: %d %s", got.status, got.body)
	}
	if got := r.do(http.MethodDelete, "/register/shop/10.0.0.7:9000", ""); got.status != http.StatusNoContent {
		t.Errorf("DELETE by the address of the machine: %d %s", got.status, got.body)
	}
}

func TestBadRegistrationsAreRefusedAndChangeNothing(t *testing.T) {
	r := newRig(t)
	for _, tt := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"/register/shop/9000", `{}`, 400, "not an ip:port"},
		{"/register/shop/127.0.0.1:0", `{}`, 400, "port"},
		{"/register/shop", `{}`, 400, `{\"port\":9000}`},
		{"/register/shop", `{"port":70000}`, 400, "1 to 65535"},
		{"/register/shop/10.0.0.7:9000", `{}`, 403, "--allow-address 10.0.0.7"},
		{registering, `{"helth":"tcp"}`, 400, "did you mean health?"},
		{registering, `{"health":"healthz"}`, 400, "want a path"},
		{registering, `{"interval":"-1s"}`, 400, "want a duration such as 2s"},
		{registering, `{"timeout":"2"}`, 400, "want a duration such as 2s"},
		{registering, `{"weight":0}`, 400, "want 1 to"},
		{registering, `{"routes":["a b"]}`, 400, "a b"},
		{registering, `{"tags":{"note":"` + strings.Repeat("x", 600) + `"}}`, 400, "at most 200"},
		{registering, strings.Repeat(" ", 1<<20), 413, "longer than"},
		{registering + "?hold=yes", `{}`, 400, "want true or false"},
		{registering + "?held=true", `{}`, 400, "unknown parameter"},
	} {
		if got := r.do(http.MethodPut, tt.path, tt.body); got.status != tt.status || !strings.Contains(got.body, tt.want) {
			t.Errorf("%s %.100s: %d %s, want %d %s", tt.path, tt.body, got.status, got.body, tt.status, tt.want)
		}
	}
	if got := r.do(http.MethodGet, "/edsservice/shop", ""); got.status != http.StatusNotFound {
		t.Errorf("something is registered: %s", got.body)
	}
	if v := r.registers("/register/shop/10.1.0.7:9000", `{}`); !v.Served {
		t.Errorf("an address of --allow-address: %+v", v)
	}
}

func TestEachRegistrarHasItsServicesAndItsEndpoints(t *testing.T) {
	r := newRig(t)
	r.identified(auth.Identity{Name: "alice", Role: auth.Registrar, Services: "shop,cart"})
	r.registers(registering, `{}`)
	if got := r.do(http.MethodPut, "/register/pay/127.0.0.1:9001", `{}`); got.status != http.StatusForbidden {
		t.Errorf("a service that its token does not name: %d %s", got.status, got.body)
	}
	r.identified(auth.Identity{Name: "bob", Role: auth.Registrar})
	for _, method := range []string{http.MethodPut, http.MethodDelete} {
		if got := r.do(method, registering, ""); got.status != http.StatusConflict || !strings.Contains(got.body, "alice") {
			t.Errorf("%s of what another one has registered: %d %s", method, got.status, got.body)
		}
	}
	r.identified(auth.Identity{Name: "olaf", Role: auth.Operator})
	if got := r.do(http.MethodDelete, registering, ""); got.status != http.StatusNoContent {
		t.Errorf("an operator ends it: %d %s", got.status, got.body)
	}
	if got := r.do(http.MethodGet, "/audit", "").body; !strings.Contains(got, `"action":"registration ended"`) || !strings.Contains(got, "it was registered by alice") || !strings.Contains(got, "olaf") {
		t.Errorf("the audit is %s", got)
	}
}

func TestOperatorEndsARegistrationOfAnotherMachine(t *testing.T) {
	r := newRig(t)
	const place = "/register/shop/10.0.0.7:9000"
	req := httptest.NewRequest(http.MethodPut, place, http.NoBody)
	req.RemoteAddr = "10.0.0.7:5000"
	New(r.opts).ServeHTTP(httptest.NewRecorder(), req)
	r.identified(auth.Identity{Name: "bob", Role: auth.Registrar})
	r.must(http.StatusForbidden, http.MethodDelete, place, "")
	r.identified(auth.Identity{Name: "olaf", Role: auth.Operator})
	r.must(http.StatusForbidden, http.MethodPut, "/register/shop/10.0.0.7:9001", "")
	r.must(http.StatusNoContent, http.MethodDelete, place, "")
	if got := r.do(http.MethodGet, "/audit", "").body; !strings.Contains(got, "it was registered by 10.0.0.7, and renewed at 20") {
		t.Errorf("the audit is %s", got)
	}
}

// A program that registers before it listens would send its mistake again each second.
func TestMistakesAreRefusedBeforeTheHealthCheck(t *testing.T) {
	r := newRig(t) // in which port 9 refuses
	const closed = "/register/shop/127.0.0.1:9"
	for body, want := range map[string]string{
		`{"health":"/a\nb"}`:        "path",
		`{"interval":"1ms"}`:        "interval",
		`{"protocol":"ftp"}`:        "protocol",
		`{"protocol":"http1https"}`: "protocol",
		`{"tags":{"note":"` + strings.Repeat("x", 600) + `"}}`: "at most 200",
		`{"instance":"` + strings.Repeat("x", 201) + `"}`:      "instance takes 201 bytes",
	} {
		if got := r.do(http.MethodPut, closed, body); got.status != http.StatusBadRequest || !strings.Contains(got.body, want) {
			t.Errorf("%.50s: %d %s, want 400 with %q", body, got.status, got.body, want)
		}
	}
	r.registers(registering, `{}`)
	r.opts.RegistrationService.Probe = func(_ context.Context, m fleet.Member) error {
		t.Errorf("the program of another one is asked for %s", m.Probe.Path)
		return errors.New("it answers 404")
	}
	r.identified(auth.Identity{Name: "bob", Role: auth.Registrar})
	r.must(http.StatusConflict, http.MethodPut, "/register/cart/127.0.0.1:9000", `{"health":"/cart"}`)
}

func TestProtocolHTTP1H2IsRegisteredAsH2WithAWarning(t *testing.T) {
	for protocol, wantWarning := range map[string]bool{"h2": false, "http1h2": true} {
		r := newRig(t)
		var log strings.Builder
		r.opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
		var registered string
		r.opts.RegistrationService.Probe = func(_ context.Context, m fleet.Member) error {
			registered = m.Protocol
			return nil
		}
		req := httptest.NewRequest(http.MethodPut, registering, strings.NewReader(`{"protocol":"`+protocol+`"}`))
		req.RemoteAddr = "127.0.0.1:5000"
		response := httptest.NewRecorder()
		New(r.opts).ServeHTTP(response, req)
		if response.Code != http.StatusOK || registered != fleet.ProtocolH2 {
			t.Errorf("%s was registered as %q: %d %s", protocol, registered, response.Code, response.Body)
		}
		if strings.Contains(log.String(), "level=WARN") != wantWarning {
			t.Errorf("for %s, the log is %q", protocol, log.String())
		}
	}
}
