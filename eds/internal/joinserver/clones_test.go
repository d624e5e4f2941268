package joinserver

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

// renewFrom records one renewal per minute, and returns the time of the last. Each letter stands for a sender, and its
// number in the alphabet is the last byte of its address.
func renewFrom(d *cloneDetector, now time.Time, senders string, reported func(from netip.Addr) []string) time.Time {
	for _, letter := range []byte(senders) {
		now = now.Add(time.Minute)
		from := netip.AddrFrom4([4]byte{10, 0, 0, letter - 'a' + 1})
		d.observe(Machine{Key: "key", Name: "web"}, from, reported(from), now)
	}
	return now
}

func reportsOwnAddress(from netip.Addr) []string { return []string{from.String()} }

func TestKeyIsSharedOnlyIfRenewalsKeepAlternating(t *testing.T) {
	for name, tt := range map[string]struct {
		senders  string
		reported func(netip.Addr) []string
		want     string
	}{
		"one machine":                  {"aaaaaa", reportsOwnAddress, ""},
		"a machine that moves":         {"aabbccdd", reportsOwnAddress, ""},
		"a machine that moves back":    {"aabaaa", reportsOwnAddress, ""},
		"a machine that commutes":      {"aaaabbbbaaaabbbbaaaabbbba", reportsOwnAddress, ""},
		"a gateway with two addresses": {"abababab", func(netip.Addr) []string { return []string{"192.168.0.2"} }, ""},
		"a clone":                      {"ababa", reportsOwnAddress, "[10.0.0.1 10.0.0.2]"},
		"two clones":                   {"abcabc", reportsOwnAddress, "[10.0.0.1 10.0.0.2 10.0.0.3]"},
		"a clone of an older release":  {"ababa", func(netip.Addr) []string { return nil }, "[10.0.0.1 10.0.0.2]"},
		"a clone that has stopped":     {"ababaaaa", reportsOwnAddress, ""},
	} {
		var d cloneDetector
		now := renewFrom(&d, time.Unix(0, 0), tt.senders, tt.reported)
		got := ""
		if clones := d.clones(now); len(clones) > 0 {
			got = fmt.Sprint(clones[0].Addresses)
		}
		if got != tt.want {
			t.Errorf("%s: the key is shared by %q, want %q", name, got, tt.want)
		}
	}
}

func TestSharedKeyKeepsItsStartTimeUntilRenewalsStop(t *testing.T) {
	var d cloneDetector
	found := renewFrom(&d, time.Unix(0, 0), "ababa", reportsOwnAddress)
	now := renewFrom(&d, found, "bababa", reportsOwnAddress)
	if clones := d.clones(now); len(clones) != 1 || !clones[0].Since.Equal(found) || clones[0].Name != "web" {
		t.Errorf("got %+v, want web since %s", clones, found)
	}
	if clones := d.clones(now.Add(sightingTTL)); len(clones) > 0 {
		t.Errorf("after the renewals have stopped, got %+v, want nothing", clones)
	}
}
