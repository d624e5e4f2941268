package demo

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

func TestChangesAreToldInWords(t *testing.T) {
	host := func(port int, id, state string) localfleet.Host {
		return localfleet.Host{IP: "127.0.0.1", Port: port, ID: id, Source: "gossip", State: state}
	}
	manual := localfleet.Host{IP: "127.0.0.1", Port: 1, Source: "manual", State: "healthy"}
	for name, c := range map[string]struct {
		before, after localfleet.Service
		want          []string
	}{
		"nothing": {
			before: localfleet.Service{Mode: "auto", Hosts: []localfleet.Host{host(1, "a", "healthy")}},
			after:  localfleet.Service{Mode: "auto", Hosts: []localfleet.Host{host(1, "a", "healthy")}},
		},
		"one comes": {
			before: localfleet.Service{Mode: "auto"},
			after:  localfleet.Service{Mode: "auto", Hosts: []localfleet.Host{host(1, "a", "healthy")}},
			want:   []string{"+ 127.0.0.1:1 (a) was added, healthy"},
		},
		"one drains": {
			before: localfleet.Service{Mode: "auto", Hosts: []localfleet.Host{host(1, "a", "healthy")}},
			after:  localfleet.Service{Mode: "auto", Hosts: []localfleet.Host{host(1, "a", "draining")}},
			want:   []string{"~ 127.0.0.1:1 (a) is draining"},
		},
		"the last one goes": {
			before: localfleet.Service{Mode: "auto", Hosts: []localfleet.Host{host(1, "a", "healthy")}},
			want:   []string{"mode: auto → none", "- 127.0.0.1:1 (a) was removed"},
		},
		"another process on the same address": {
			before: localfleet.Service{Mode: "auto", Hosts: []localfleet.Host{host(1, "a", "healthy")}},
			after:  localfleet.Service{Mode: "auto", Hosts: []localfleet.Host{host(1, "b", "healthy")}},
			want:   []string{"- 127.0.0.1:1 (a) was removed", "+ 127.0.0.1:1 (b) was added, healthy"},
		},
		"an operator adds the same address": {
			before: localfleet.Service{Mode: "auto", Hosts: []localfleet.Host{host(1, "a", "healthy")}},
			after:  localfleet.Service{Mode: "merge", Hosts: []localfleet.Host{host(1, "a", "healthy"), manual}},
			want:   []string{"mode: auto → merge", "+ 127.0.0.1:1 (manual) was added, healthy"},
		},
	} {
		if got := describeChanges(c.before, c.after); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestTakenPortsAreNamedBeforeAnythingStarts(t *testing.T) {
	addrs, err := freeport.Addresses()
	if err != nil {
		t.Fatal(err)
	}
	lis, err := net.Listen("tcp", addrs.XDS)
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	err = Run(t.Context(), Options{Out: io.Discard, Binary: "/nonexistent", Addresses: addrs, Upstreams: []int{1, 2, 3}})
	if err == nil || !strings.Contains(err.Error(), addrs.XDS) || strings.Contains(err.Error(), "nonexistent") {
		t.Errorf("error is %v", err)
	}
}

func TestSuggestedCommandHasAPathAndAServerOnlyIfItNeedsThem(t *testing.T) {
	installed, built := filepath.Join(t.TempDir(), "rollcall"), filepath.Join(t.TempDir(), "rollcall")
	for _, path := range []string{installed, built} {
		if err := os.WriteFile(path, nil, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", filepath.Dir(installed))
	for _, c := range []struct {
		binary, api    string
		hasOtherServer bool
		want           string
	}{
		{installed, "127.0.0.1:8080", false, "rollcall hosts"},
		{built, "127.0.0.1:8080", false, built + " hosts"},
		{installed, "127.0.0.1:8084", false, "rollcall hosts --server 127.0.0.1:8084"},
		{installed, "127.0.0.1:8080", true, "rollcall hosts --server 127.0.0.1:8080"},
	} {
		if got := hostsCommand(c.binary, c.api, c.hasOtherServer); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
