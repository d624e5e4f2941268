package operator

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func joinedOn(day int, name, ip string) client.Machine {
	joined := time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC)
	return client.Machine{Name: name, Key: "0123abcd99", Address: ip, Joined: joined, Until: joined.AddDate(0, 3, 0)}
}

func TestDrainOfADeadMachineNamesItsReplacement(t *testing.T) {
	const oldIP, newIP, newName = "10.0.0.7", "10.0.0.8", "web-1-0123abcd"
	host := func(ip, state, machine string) client.Host {
		tags := client.Tags{Further: map[string]string{"machine": machine}}
		return client.Host{IPAddress: netip.MustParseAddr(ip), State: state, Tags: tags}
	}
	rebuilt, running := joinedOn(2, newName, newIP), host(newIP, "healthy", "")
	left := rebuilt
	left.Left = left.Joined
	for name, tt := range map[string]struct {
		other client.Machine
		hosts []client.Host
		fails bool
	}{
		"dead endpoints":              {rebuilt, []client.Host{host(oldIP, "silent", "web-1"), running}, true},
		"forgotten endpoints":         {rebuilt, []client.Host{running}, true},
		"the same address":            {joinedOn(2, newName, oldIP), []client.Host{host(oldIP, "healthy", "")}, true},
		"both are running":            {rebuilt, []client.Host{host(oldIP, "unhealthy", ""), running}, false},
		"both are dead":               {rebuilt, []client.Host{host(oldIP, "silent", ""), host(newIP, "dead", "")}, false},
		"neither has endpoints":       {rebuilt, nil, false},
		"a container's own address":   {rebuilt, []client.Host{host("10.9.0.2", "healthy", newName)}, true},
		"the newer one has left":      {left, []client.Host{running}, false},
		"a similar name":              {joinedOn(2, "web-1-canary", newIP), []client.Host{running}, false},
		"an agent with the old name":  {rebuilt, []client.Host{host(newIP, "healthy", "web-1")}, false},
		"that agent, and an upstream": {rebuilt, []client.Host{host(newIP, "healthy", "web-1"), running}, true},
	} {
		machines := []client.Machine{joinedOn(1, "web-1", oldIP), tt.other}
		err := requireNotRebuilt("web-1", machines, tt.hosts)
		if (err != nil) != tt.fails || (tt.fails && !strings.Contains(err.Error(), "--machine "+newName)) {
			t.Errorf("%s: %v", name, err)
		}
		if err != nil && strings.Contains(err.Error(), "by its IP address") == (tt.other.Address == oldIP) {
			t.Errorf("%s: wrong advice about the old address: %v", name, err)
		}
		if err := requireNotRebuilt(tt.other.Name, machines, tt.hosts); err != nil {
			t.Errorf("%s: the newer machine: %v", name, err)
		}
	}
}

func TestDrainNamesTheRunningReplacementAlthoughALaterOneIsDead(t *testing.T) {
	running, dead := joinedOn(2, "web-1-0123abcd", "10.0.0.8"), joinedOn(3, "web-1-4567cdef", "10.0.0.9")
	dead.Key = "4567cdef99"
	machines := []client.Machine{joinedOn(1, "web-1", "10.0.0.7"), running, dead}
	hosts := []client.Host{{IPAddress: netip.MustParseAddr(running.Address), State: "healthy"}}
	err := requireNotRebuilt("web-1", machines, hosts)
	if err == nil || !strings.Contains(err.Error(), "--machine "+running.Name) {
		t.Errorf("got %v, want advice to drain %s", err, running.Name)
	}
}

func TestUndrainReachesAFormerAddressUnlessAnUnrelatedMachineHasIt(t *testing.T) {
	const ip = "10.0.0.7"
	for successor, want := range map[string][]string{"web-1-0123abcd": {ip}, "web-9": nil} {
		machines := []client.Machine{joinedOn(1, "web-1", ip), joinedOn(2, successor, ip)}
		if got := formerAddresses("web-1", machines); !slices.Equal(got, want) {
			t.Errorf("after %s: %q, want %q", successor, got, want)
		}
	}
}
