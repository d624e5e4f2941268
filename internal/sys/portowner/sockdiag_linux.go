package portowner

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// These definitions are from the kernel's linux/inet_diag.h. See sock_diag(7).
const (
	attributeCgroupID = 21 // INET_DIAG_CGROUP_ID.
	noCookie          = ^uint32(0)
	replyFixedSize    = 72 // The size of inet_diag_msg, which the attributes follow.
)

// diagRequest is a netlink header, followed by an inet_diag_req_v2.
type diagRequest struct {
	Header                       unix.NlMsghdr
	Family, Protocol, Extensions uint8
	_                            uint8
	States                       uint32
	LocalPort, RemotePort        [2]byte // In network byte order.
	LocalIP, RemoteIP            [16]byte
	Interface                    uint32
	Cookie                       [2]uint32
}

// listenerCgroup returns the ID of the cgroup that has opened the TCP socket which would accept a connection to addr. The
// kernel looks up that socket as it does for a packet, so wildcard and dual-stack sockets need no special treatment.
func listenerCgroup(addr netip.AddrPort) (uint64, error) {
	request := diagRequest{
		Header:   unix.NlMsghdr{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST},
		Family:   unix.AF_INET6,
		Protocol: unix.IPPROTO_TCP,
		Cookie:   [2]uint32{noCookie, noCookie},
	}
	request.Header.Len = uint32(binary.Size(request))
	if addr.Addr().Is4() {
		request.Family = unix.AF_INET
	}
	binary.BigEndian.PutUint16(request.LocalPort[:], addr.Port())
	copy(request.LocalIP[:], addr.Addr().AsSlice())
	reply, err := exchange(request)
	if err != nil {
		return 0, fmt.Errorf("query the socket at %s: %w", addr, err)
	}
	return parseCgroupID(reply)
}

// exchange sends a request to the kernel, and returns the reply. The kernel has queued that when the send returns.
func exchange(request diagRequest) (syscall.NetlinkMessage, error) {
	var none syscall.NetlinkMessage
	encoded, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return none, err
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return none, err
	}
	defer unix.Close(fd)
	if err := unix.Sendto(fd, encoded, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return none, err
	}
	buffer := make([]byte, 4096)
	n, err := unix.Read(fd, buffer)
	if err != nil {
		return none, err
	}
	replies, err := syscall.ParseNetlinkMessage(buffer[:n])
	if err != nil || len(replies) == 0 {
		return none, errors.New("the kernel's reply is malformed")
	}
	return replies[0], nil
}

func parseCgroupID(reply syscall.NetlinkMessage) (uint64, error) {
	if reply.Header.Type != unix.SOCK_DIAG_BY_FAMILY || len(reply.Data) < replyFixedSize {
		return 0, errors.New("the kernel reports no such socket")
	}
	for rest := reply.Data[replyFixedSize:]; len(rest) >= unix.SizeofNlAttr; {
		length := int(binary.NativeEndian.Uint16(rest))
		kind := binary.NativeEndian.Uint16(rest[2:])
		if length < unix.SizeofNlAttr || length > len(rest) {
			break
		}
		if value := rest[unix.SizeofNlAttr:length]; kind == attributeCgroupID && len(value) == 8 {
			return binary.NativeEndian.Uint64(value), nil
		}
		aligned := (length + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1)
		rest = rest[min(aligned, len(rest)):]
	}
	return 0, errors.New("the kernel does not report the socket's cgroup")
}
