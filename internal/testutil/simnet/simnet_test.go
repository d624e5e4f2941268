package simnet_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/testutil/simnet"
)

const serverAddr = "198.51.100.2:80"

// pair is a connection between processes on two machines.
type pair struct {
	net                          *simnet.Net
	clientMachine, serverMachine *simnet.Machine
	client, server               *simnet.Process
	clientConn, serverConn       net.Conn
}

func connect(t *testing.T) pair {
	p := pair{net: simnet.New(1)}
	p.clientMachine = p.net.AddMachine(netip.MustParseAddr("198.51.100.1"))
	p.serverMachine = p.net.AddMachine(netip.MustParseAddrPort(serverAddr).Addr())
	p.client = p.clientMachine.StartProcess()
	p.server = p.serverMachine.StartProcess()
	lis, err := p.server.Listen("tcp", serverAddr)
	if err != nil {
		t.Fatal(err)
	}
	if p.clientConn, err = p.client.Dial(t.Context(), "tcp", serverAddr); err != nil {
		t.Fatal(err)
	}
	if p.serverConn, err = lis.Accept(); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p pair) dialAgain() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_, err := p.client.Dial(ctx, "tcp", serverAddr)
	return err
}

func readWithin(conn net.Conn, limit time.Duration) error {
	_ = conn.SetReadDeadline(time.Now().Add(limit))
	_, err := conn.Read(make([]byte, 1))
	return err
}

func expect(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestAKilledProcessClosesItsConnectionsAndItsPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connect(t)
		p.server.Kill()
		expect(t, "read", readWithin(p.clientConn, time.Second), io.EOF)
		expect(t, "dial", p.dialAgain(), syscall.ECONNREFUSED)
		expect(t, "disk", p.server.DiskError(), syscall.EIO)
	})
}

func TestAMachineIsSilentWithoutPowerAndResetsConnectionsAfterItsBoot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connect(t)
		p.serverMachine.PowerOff()
		expect(t, "read without power", readWithin(p.clientConn, 20*time.Second), os.ErrDeadlineExceeded)
		expect(t, "dial without power", p.dialAgain(), context.DeadlineExceeded)
		p.serverMachine.PowerOn()
		expect(t, "read after the boot", readWithin(p.clientConn, 20*time.Second), syscall.ECONNRESET)
		expect(t, "dial after the boot", p.dialAgain(), syscall.ECONNREFUSED)
	})
}

func TestASimulatedProcessCannotDialTheRealNetwork(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	process := simnet.New(1).AddMachine(netip.MustParseAddr("198.51.100.1")).StartProcess()
	defer func() {
		if recover() == nil {
			t.Error("the dial did not panic")
		}
	}()
	_, _ = new(net.Dialer).DialContext(process.ForbidRealDials(t.Context()), "tcp", lis.Addr().String())
}

func TestAOneWayPartitionDeliversTheRequestAndDelaysTheResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connect(t)
		unblock := p.net.Block([]*simnet.Machine{p.serverMachine}, []*simnet.Machine{p.clientMachine})
		_, _ = p.clientConn.Write([]byte("?"))
		expect(t, "request", readWithin(p.serverConn, time.Second), nil)
		_, _ = p.serverConn.Write([]byte("!"))
		expect(t, "response during the partition", readWithin(p.clientConn, time.Minute), os.ErrDeadlineExceeded)
		unblock()
		expect(t, "response after the partition", readWithin(p.clientConn, simnet.MaxRetransmitDelay), nil)
	})
}
