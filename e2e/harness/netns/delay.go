package netns

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	maxDelayedPackets = 4096 // In each direction.
	maxPacketSize     = 1500 // The default MTU of a TUN device, in bytes.
)

// Delay gives the packets between hosts i and j a round-trip time, until stop is called. TCP sees the delay, so a handshake
// takes that long. The packets pass through this process, because not every kernel has netem.
func (n *Net) Delay(ctx context.Context, i, j int, roundTrip time.Duration) (stop func(), err error) {
	first, err := n.divert(ctx, i, j)
	if err != nil {
		return nil, err
	}
	second, err := n.divert(ctx, j, i)
	if err != nil {
		return nil, errors.Join(err, first.Close())
	}
	var relays sync.WaitGroup
	relays.Go(func() { relayPackets(first, second, roundTrip/2) })
	relays.Go(func() { relayPackets(second, first, roundTrip/2) })
	return func() {
		_ = first.Close() // This also removes the device and its route.
		_ = second.Close()
		relays.Wait()
	}, nil
}

// divert returns a TUN device on host from, which gets that host's packets for host to.
func (n *Net) divert(ctx context.Context, from, to int) (device *os.File, err error) {
	name := fmt.Sprint("delay", to)
	err = n.Within(from, func() (err error) {
		device, err = openTUN(name)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("create a TUN device: %w", err)
	}
	err = errors.Join(
		run(ctx, "ip", "-n", n.Namespace(from), "link", "set", name, "up"),
		run(ctx, "ip", "-n", n.Namespace(from), "route", "add", n.Addr(to), "dev", name, "src", n.Addr(from)),
	)
	if err != nil {
		return nil, errors.Join(err, device.Close())
	}
	return device, nil
}

func openTUN(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil // #nosec G115 -- descriptors are small
}

// relayPackets copies packets with a delay until from is closed.
func relayPackets(from, to *os.File, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	queue := make(chan packet, maxDelayedPackets)
	go func() {
		defer close(queue)
		buffer := make([]byte, maxPacketSize)
		for {
			size, err := from.Read(buffer)
			if err != nil {
				return
			}
			queue <- packet{bytes.Clone(buffer[:size]), time.Now().Add(delay)}
		}
	}()
	for p := range queue {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // A network may lose a packet.
	}
}
