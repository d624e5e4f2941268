package dns

import (
	"net"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// controlSize is large enough for the control message that contains a query's destination address.
const controlSize = 128

// socket reads and writes several datagrams per system call.
type socket struct {
	batchConn
	// Extracts a datagram's destination address. Nil if the socket is bound to one address.
	destination func(control []byte) net.IP
}

type batchConn interface {
	ReadBatch(ms []ipv4.Message, flags int) (int, error)
	WriteBatch(ms []ipv4.Message, flags int) (int, error)
}

// newSocket wraps conn. A socket bound to all addresses must respond from the address that was queried, because
// resolvers ignore responses from any other. An error means that this could not be arranged. The returned socket still
// works then, but the kernel chooses its source address.
func newSocket(conn *net.UDPConn) (socket, error) {
	bound := conn.LocalAddr().(*net.UDPAddr).IP
	if bound.To4() != nil {
		c := ipv4.NewPacketConn(conn)
		if !bound.IsUnspecified() {
			return socket{batchConn: c}, nil
		}
		return socket{c, func(control []byte) net.IP {
			var cm ipv4.ControlMessage
			_ = cm.Parse(control) // If this fails, the kernel chooses the source address.
			return cm.Dst
		}}, c.SetControlMessage(ipv4.FlagDst, true)
	}
	c := ipv6.NewPacketConn(conn)
	if !bound.IsUnspecified() {
		return socket{batchConn: c}, nil
	}
	return socket{c, func(control []byte) net.IP {
		var cm ipv6.ControlMessage
		_ = cm.Parse(control) // If this fails, the kernel chooses the source address.
		return cm.Dst
	}}, c.SetControlMessage(ipv6.FlagDst, true)
}

// replyControlMessage returns the control message that sets a response's source address, given the control message of
// the query.
func (s socket) replyControlMessage(control []byte) []byte {
	if s.destination == nil {
		return nil
	}
	ip := s.destination(control)
	if ip.To4() != nil {
		return (&ipv4.ControlMessage{Src: ip}).Marshal()
	}
	return (&ipv6.ControlMessage{Src: ip}).Marshal()
}

// write sends ms, skipping any message that cannot be sent.
func (s socket) write(ms []ipv4.Message) {
	for len(ms) > 0 {
		n, err := s.WriteBatch(ms, 0)
		if err != nil {
			// Skip the message that failed.
			n++
		}
		ms = ms[min(max(n, 1), len(ms)):]
	}
}
