package client

import (
	"context"
	"net"
	"time"
)

const (
	// connectTimeout limits connecting to one IP address. It excludes name resolution, which can take longer because
	// Go's resolver waits 5 seconds for a name server.
	connectTimeout = 3 * time.Second

	// minServerTimeout is the least time that each server gets if the request's deadline allows it. It leaves time for
	// a slow DNS lookup.
	minServerTimeout = 7 * time.Second
)

// dial resolves the host in address, and connects to the first of its IP addresses that accepts.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	d := net.Dialer{Timeout: connectTimeout}
	var conn net.Conn
	for _, ip := range ips {
		if conn, err = d.DialContext(ctx, network, net.JoinHostPort(ip.String(), port)); err == nil {
			return conn, nil
		}
	}
	return nil, err
}
