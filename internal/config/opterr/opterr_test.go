package opterr

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
)

func TestOptionsAreNamedAsTheCallerKnowsThem(t *testing.T) {
	cause := errors.New("cause")
	err := Rename(fmt.Errorf("start: %w", Errorf("%s is bad, and option Bindings, set %s: %w", Name("Bind"), Name("Other"), cause)), map[string]string{"Bind": "--gossip", "Other": "option WithOther"})
	if got := err.Error(); got != "start: --gossip is bad, and option Bindings, set option WithOther: cause" || !errors.Is(err, cause) {
		t.Error(got)
	}
	if Rename(nil, nil) != nil || Rename(cause, nil) != cause {
		t.Error("an error that names no option is another one")
	}
}

func TestAnAddressThatCannotBeListenedAtComesWithAWayOut(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for addr, want := range map[string]string{
		taken.Addr().String(): "--http " + taken.Addr().String() + " is in use by another process: stop that process, or",
		"198.51.100.1:1":      "--http 198.51.100.1:1 is not an address of this machine: choose",
	} {
		ln, err := net.Listen("tcp", addr)
		if err == nil {
			_ = ln.Close()
			t.Fatalf("%s can be listened at", addr)
		}
		got := ListenError("--http", netip.MustParseAddrPort(addr), err)
		if !strings.HasPrefix(got.Error(), want) || !errors.Is(got, err) {
			t.Errorf("the error is %q, want %q", got, want)
		}
	}
	for port, want := range map[uint16]string{443: "needs permission to use ports below 1024", 8080: "permission denied"} {
		at := netip.AddrPortFrom(netip.IPv4Unspecified(), port)
		if got := ListenError("--http", at, syscall.EACCES); !errors.Is(got, syscall.EACCES) || !strings.Contains(got.Error(), want) {
			t.Errorf("at port %d the error is %q, want %q", port, got, want)
		}
	}
}
