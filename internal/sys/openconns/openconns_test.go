package openconns

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

func TestConnectionsToAnEndpointAreThoseThatTheKernelLists(t *testing.T) {
	for _, at := range []string{"127.0.0.1:0", "[::1]:0", ":0"} {
		ln, err := net.Listen("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		port := netip.MustParseAddrPort(ln.Addr().String()).Port()
		to := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port)
		if at == "[::1]:0" {
			to = netip.AddrPortFrom(netip.IPv6Loopback(), port)
		}
		conn, err := net.Dial("tcp", to.String())
		if err != nil {
			t.Fatal(err)
		}
		server, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		from := netip.MustParseAddrPort(conn.LocalAddr().String())
		if list, err := listConnections("self", to); err != nil || !slices.Equal(list, []netip.AddrPort{from}) {
			t.Errorf("%s has connections from %v, %v; want %v", at, list, err, from)
		}
		_ = conn.Close()
		// The sleep paces a bounded poll.
		for end := time.Now().Add(5 * time.Second); ; time.Sleep(time.Millisecond) {
			if list, err := listConnections("self", to); err == nil && len(list) == 0 {
				break
			} else if time.Now().After(end) {
				t.Fatalf("%s has connections from %v, %v after they were closed", at, list, err)
			}
		}
	}
}

func TestConnectionThatTheKernelListsTwiceCountsOnce(t *testing.T) {
	endpoint := netip.MustParseAddrPort("10.0.0.1:80")
	first := socket{endpoint.Addr(), netip.MustParseAddrPort("10.0.0.7:1"), tcpEstablished}
	second := socket{endpoint.Addr(), netip.MustParseAddrPort("10.0.0.7:2"), tcpEstablished}
	got := remotesOf([]socket{first, second, first}, endpoint)
	if want := []netip.AddrPort{first.remote, second.remote}; !slices.Equal(got, want) {
		t.Errorf("the connections are from %v, want %v", got, want)
	}
}

func TestLineOfTheKernelThatIsNoSocketIsAnError(t *testing.T) {
	if binary.NativeEndian.Uint16([]byte{1, 0}) != 1 {
		t.Skip("the lines are of a little-endian machine")
	}
	list, err := socketsOf(strings.NewReader("  sl  local_address rem_address   st\n 0: 0100007F:1F90 0700000A:D431 01 0\n"), 8080)
	if want := (socket{netip.MustParseAddr("127.0.0.1"), netip.MustParseAddrPort("10.0.0.7:54321"), "01"}); err != nil || !slices.Equal(list, []socket{want}) {
		t.Errorf("it has %v, %v", list, err)
	}
	for _, line := range []string{"0: 0100:1F90 0:0 01", "0: 0100007F:1F90 zz:0 01", "0: 0100007F:1F90 0100007F:1 01"} {
		if list, err := socketsOf(strings.NewReader(line), 8080); err == nil {
			t.Errorf("%q is %v", line, list)
		}
	}
}

func TestSocketsOfOtherProgramsCostNoMemory(t *testing.T) {
	others := strings.Repeat("   1: 0100007F:1F91 0700000A:D431 06 00000000:00000000 03:00000E5A 00000000\n", 10_000)
	if n := testing.AllocsPerRun(1, func() { _, _ = socketsOf(strings.NewReader(others), 8080) }); n > 1_000 {
		t.Errorf("10,000 of them take %.0f allocations", n)
	}
}

func TestOnlyOldConnectionsFromTheNamedMachinesAreWaitedFor(t *testing.T) {
	client, stranger, later := netip.MustParseAddrPort("10.0.0.7:1"), netip.MustParseAddrPort("10.0.0.8:1"), netip.MustParseAddrPort("10.0.0.7:2")
	list := []netip.AddrPort{client, stranger}
	u := Connections{list: func(netip.AddrPort) ([]netip.AddrPort, error) { return list, nil }}
	from, now := []Clients{{Machines: fleet.MachinesOf([]netip.Addr{client.Addr()})}}, time.Now()
	is := func(want ...netip.AddrPort) {
		t.Helper()
		now = now.Add(time.Minute)
		if got := u.Poll(from, now); !slices.Equal(got, want) {
			t.Errorf("it waits for %v, want %v", got, want)
		}
	}
	is(client)
	list = []netip.AddrPort{client, stranger, later}
	is(client)
	list = []netip.AddrPort{stranger, later}
	is()
	list, from = []netip.AddrPort{stranger}, []Clients{{Machines: "*"}}
	is(stranger)
}

func TestLastStepWaitsForAnyConnectionUntilItClosesOrTheTimeoutEnds(t *testing.T) {
	first, later := netip.MustParseAddrPort("10.0.0.7:1"), netip.MustParseAddrPort("10.0.0.8:2")
	for name, closes := range map[string]bool{"they close": true, "one stays open": false} {
		t.Run(name, func(t *testing.T) {
			list, began := []netip.AddrPort{first}, time.Now()
			u := Connections{list: func(netip.AddrPort) ([]netip.AddrPort, error) { return list, nil }}
			if !u.IsClosing(began) {
				t.Error("it does not wait for an open connection")
			}
			list = []netip.AddrPort{later}
			if !u.IsClosing(began.Add(draintime.CloseTimeout / 3)) {
				t.Error("it does not wait for a connection that was opened meanwhile")
			}
			if closes {
				list = nil
			}
			if got := u.IsClosing(began.Add(draintime.CloseTimeout - time.Millisecond)); got == closes {
				t.Errorf("just before the timeout, IsClosing is %v", got)
			}
			if u.IsClosing(began.Add(draintime.CloseTimeout)) {
				t.Error("it still waits after the timeout")
			}
		})
	}
}

func TestSlowReadsOfTheKernelsListBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readTime = 34 * time.Millisecond
		reads := 0
		u := Connections{list: func(netip.AddrPort) ([]netip.AddrPort, error) {
			reads++
			time.Sleep(readTime)
			return []netip.AddrPort{netip.MustParseAddrPort("10.0.0.7:1")}, nil
		}}
		for u.IsClosing(time.Now()) {
			time.Sleep(PollInterval)
		}
		if spent := time.Duration(reads) * readTime; reads < 2 || spent > draintime.CloseTimeout/3 {
			t.Errorf("%d reads have taken %s", reads, spent)
		}
	})
}

func TestWaitReasonsListOnlyTheFirstConnections(t *testing.T) {
	var list []netip.AddrPort
	for port := range uint16(100) {
		list = append(list, netip.AddrPortFrom(netip.MustParseAddr("10.0.0.7"), 100-port))
	}
	u := Connections{list: func(netip.AddrPort) ([]netip.AddrPort, error) { return list, nil }}
	const want = "from 10.0.0.7:1, 10.0.0.7:2, 10.0.0.7:3 and others, which no load report accounts for"
	if got := u.WaitReasons([]Clients{{Machines: "*"}}); len(got) != 1 || !strings.Contains(got[0], want) {
		t.Errorf("the reasons are %q", got)
	}
}

func TestClientOfAnEDSServerIsKnownByTheAddressThatTheEndpointSees(t *testing.T) {
	server, here, other, loopback := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3"), netip.MustParseAddr("127.0.0.1")
	for _, c := range []struct {
		client netip.Addr // as the EDS server sees it
		want   []netip.Addr
	}{
		{other, []netip.Addr{other}},
		{loopback, []netip.Addr{loopback, server}},
		{here, []netip.Addr{loopback, here}},
	} {
		u := Clients{server, fleet.MachinesOf([]netip.Addr{c.client})}
		for _, from := range []netip.Addr{server, here, other, loopback} {
			if got, want := u.mayInclude(from, here), slices.Contains(c.want, from); got != want {
				t.Errorf("a connection from %v may be of the client at %v: %v, want %v", from, c.client, got, want)
			}
		}
	}
}

func TestConnectionsToAPublishedPortAreThoseOfTheContainerToo(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	published, inner := netip.MustParseAddrPort("192.0.2.7:1"), netip.MustParseAddrPort(ln.Addr().String())
	here := []Clients{{Machines: fleet.MachinesOf([]netip.Addr{published.Addr()})}} // as others see this machine
	if got := NewForPublishedPort(published, os.Getpid(), inner).Poll(here, time.Now()); len(got) != 1 || got[0].Addr() != published.Addr() {
		t.Errorf("there are connections from %q", got)
	}
	other := []Clients{{Machines: fleet.MachinesOf([]netip.Addr{netip.MustParseAddr("192.0.2.8")})}}
	if got := NewForPublishedPort(published, os.Getpid(), inner).Poll(other, time.Now()); len(got) > 0 {
		t.Errorf("another machine has connections from %q", got)
	}
}
