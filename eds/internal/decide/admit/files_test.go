package admit

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig/reserved"
)

// mayClaim reports whether the service shop may currently claim the host example.org.
func mayClaim(a *Admission) bool {
	rights := a.Admit(time.Now(), nil, nil, Observations{Snapshot: &registry.Snapshot{}}).Rights
	shop := route.Service{Name: "shop", Alive: true, Routes: []fleet.Route{{Host: "example.org", Prefix: "/"}}}
	return len(route.Resolve(route.Input{Services: []route.Service{shop}, Permissions: rights}).Conflicts) == 0
}

func TestRoutePolicyIsReloadedWhenItsFileChanges(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policy.yaml")
	write := func(policy string) {
		if err := os.WriteFile(path, []byte(policy), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("shop: [other.example.org]")
	synctest.Test(t, func(t *testing.T) {
		files := &reload.Watcher{Logger: slog.New(slog.DiscardHandler)}
		a, err := NewAdmission(AdmissionOptions{RoutePolicy: path, Files: files})
		if err != nil {
			t.Fatal(err)
		}
		go files.Run(t.Context())
		if mayClaim(a) {
			t.Error("shop may claim a host that the policy does not list")
		}
		write("shop: [example.org]")
		select {
		case <-a.KeysChanged():
		case <-time.After(time.Minute):
			t.Fatal("the change is not noticed")
		}
		if !mayClaim(a) {
			t.Error("shop may not claim a host that was added to the policy")
		}
		for policy, may := range map[string]bool{"": true, "shop: []": false} {
			write("shop: [example.org]")
			time.Sleep(time.Second)
			write(policy)
			if time.Sleep(1500 * time.Millisecond); mayClaim(a) != may {
				t.Errorf("with the policy %q, the claim is allowed: %t, want the opposite", policy, !may)
			}
		}
	})
	for policy, want := range map[string]string{"": "--route-policy " + path + ": it has no entry", "shop: []": ""} {
		write(policy)
		if err := CheckFiles("", path); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("CheckFiles for the policy %q returned %v", policy, err)
		}
	}
}

func TestServiceKeyStaysValidWhileTheKeyFileIsHalfWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "service.keys")
	var lines []string
	for _, service := range []string{"shop", "pay"} {
		_, line, err := keyfile.NewService(service)
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, line+"\n")
	}
	synctest.Test(t, func(t *testing.T) {
		write := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write(lines[0] + lines[1])
		files := &reload.Watcher{Logger: slog.New(slog.DiscardHandler)}
		a, err := NewAdmission(AdmissionOptions{ServiceKeys: path, Files: files})
		if err != nil {
			t.Fatal(err)
		}
		go files.Run(t.Context())
		write(lines[1])
		if time.Sleep(700 * time.Millisecond); !mayClaim(a) {
			t.Error("shop lost its key while the file was half written")
		}
		if time.Sleep(800 * time.Millisecond); mayClaim(a) {
			t.Error("a removed key is still valid")
		}
	})
}

func TestServiceWithASigningKeyMayClaimRoutesWithoutARoutePolicy(t *testing.T) {
	for _, service := range []string{"shop", "other"} {
		_, line, err := keyfile.NewService(service)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "service.keys")
		if err := os.WriteFile(path, []byte(line), 0o600); err != nil {
			t.Fatal(err)
		}
		a, err := NewAdmission(AdmissionOptions{ServiceKeys: path, Files: new(reload.Watcher)})
		if err != nil {
			t.Fatal(err)
		}
		if got := mayClaim(a); got != (service == "shop") {
			t.Errorf("with a key for %s shop may claim the host: %t", service, got)
		}
	}
}

// Everything that reaches a server at a loopback address is on its machine.
func TestRouteClaimsNeedNoPolicyOnALoopbackServer(t *testing.T) {
	for _, local := range []bool{true, false} {
		a, err := NewAdmission(AdmissionOptions{OnLoopback: local, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if got := mayClaim(a); got != local {
			t.Errorf("local is %t, allowed is %t", local, got)
		}
	}
}

// If such a registration were stored, it would replace the registration at its address and not be served itself.
func TestRegistrationIsRefusedIfUnauthorizedOrForAReservedName(t *testing.T) {
	path := filepath.Join(t.TempDir(), "service.keys")
	_, line, err := keyfile.NewService("pay")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(line+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a, err := NewAdmission(AdmissionOptions{ServersSign: true, Reserved: reserved.Names{"collector"}, ServiceKeys: path, Files: &reload.Watcher{Logger: slog.New(slog.DiscardHandler)}})
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		service string
		named   bool
		want    string
	}{{"pay", true, ""}, {"pay", false, "add the service"}, {"shop", false, ""}, {"collector", true, "collector"}} {
		if got := a.RefusalReason(tt.service, fleet.Registered{By: "alice", Named: tt.named}); (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%+v: the reason is %q", tt, got)
		}
	}
}
