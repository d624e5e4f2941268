package main

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestTCPFlagTakesAnAddressAndAService(t *testing.T) {
	got, err := parseTCPListeners([]string{":6379=cache", "[::1]:5432=a=b"}, true /* isDynamic */)
	if want := []envoy.TCPListener{
		{Address: netip.MustParseAddrPort("0.0.0.0:6379"), Service: "cache"},
		{Address: netip.MustParseAddrPort("[::1]:5432"), Service: "a=b"},
	}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	for _, value := range []string{"", "cache", "6379=cache", "localhost:6379=cache", ":6379", ":6379=", "cache=:6379"} {
		if _, err := parseTCPListeners([]string{value}, true /* isDynamic */); err == nil || !strings.Contains(err.Error(), "IP:PORT=SERVICE") {
			t.Errorf("%q: the error is %v", value, err)
		}
	}
	if _, err := parseTCPListeners([]string{":6379=cache"}, false /* isDynamic */); err == nil || !strings.Contains(err.Error(), "--dynamic") {
		t.Errorf("without --dynamic, the error is %v", err)
	}
}
