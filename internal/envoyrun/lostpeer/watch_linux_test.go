package lostpeer

import (
	"errors"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestPeerIsLostOnlyAfterSilenceAndUnansweredTransmissions(t *testing.T) {
	const long = 30_000 // Milliseconds.
	for name, tt := range map[string]struct {
		info unix.TCPInfo
		want bool
	}{
		"lost during a request":       {unix.TCPInfo{Retransmits: 3, Last_ack_recv: long, Last_data_recv: long}, true},
		"lost during a paused upload": {unix.TCPInfo{Probes: 3, Last_ack_recv: long, Last_data_recv: long}, true},
		"slow reader":                 {unix.TCPInfo{Probes: 2, Last_ack_recv: 4 * long, Last_data_recv: 4 * long}, false},
		"short fault in an upload":    {unix.TCPInfo{Retransmits: 7, Last_ack_recv: long - 1, Last_data_recv: long}, false},
		"short fault in a download":   {unix.TCPInfo{Retransmits: 7, Last_ack_recv: long, Last_data_recv: long - 1}, false},
		"connecting": {
			unix.TCPInfo{State: unix.BPF_TCP_SYN_SENT, Retransmits: 3, Last_ack_recv: long, Last_data_recv: long}, false,
		},
	} {
		if got := isPeerLost(&tt.info); got != tt.want {
			t.Errorf("%s: isPeerLost is %t", name, got)
		}
	}
}

// The values are spelled out, because saved bootstraps contain them.
func TestOnlyTheKeepaliveOfGeneratedClustersMarksAnEndpoint(t *testing.T) {
	for keepalive, want := range map[net.KeepAliveConfig]bool{
		{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 3}:  true,
		{Enable: false, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 3}: false,
		{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 9}:  false,
		{Enable: true, Idle: 30 * time.Second, Interval: 10 * time.Second, Count: 3}: false,
	} {
		conn, fd := connect(t)
		if err := conn.SetKeepAliveConfig(keepalive); err != nil {
			t.Fatal(err)
		}
		if got := leadsToEndpoint(fd); got != want {
			t.Errorf("%+v: leadsToEndpoint is %t", keepalive, got)
		}
	}
}

func TestOwnerOfASocketSeesTheReset(t *testing.T) {
	conn, fd := connect(t)
	reset(fd)
	if _, err := conn.Write([]byte("x")); !errors.Is(err, unix.ECONNRESET) {
		t.Errorf("the error is %v, want a reset", err)
	}
}

// connect returns a connection over loopback, and a copy of its descriptor.
func connect(t *testing.T) (*net.TCPConn, int) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	conn, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	file, err := conn.File()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	return conn, int(file.Fd())
}
