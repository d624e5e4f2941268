package main

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
)

// ackCounter counts the requests that ACK or NACK a response. It implements the callbacks of go-control-plane's server.
type ackCounter struct{ n atomic.Int64 }

func (*ackCounter) OnStreamOpen(context.Context, int64, string) error { return nil }

func (*ackCounter) OnStreamClosed(int64, *corev3.Node) {}

func (a *ackCounter) OnStreamRequest(_ int64, r *discoveryv3.DiscoveryRequest) error {
	if r.GetResponseNonce() != "" {
		a.n.Add(1)
	}
	return nil
}

func (*ackCounter) OnStreamResponse(
	context.Context,
	int64,
	*discoveryv3.DiscoveryRequest,
	*discoveryv3.DiscoveryResponse,
) {
}

// addEndpoint implements ackTracker. It rebuilds the only service with one more endpoint, and returns the time just
// before it published the change.
func (l *libraryServer) addEndpoint() (time.Time, error) {
	l.endpointCount++
	l.changes++
	return l.change(0, 0) // The only service has index 0, and its mark stays 0.
}

// waitForAcks waits until all clients have acknowledged the latest change, and returns the time at which it saw that.
// It assumes one response per client for each change, which holds because the changes are seconds apart.
func (l *libraryServer) waitForAcks(clients int) (time.Time, error) {
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(200 * time.Microsecond) {
		if at := time.Now(); int(l.acks.n.Load()) >= l.changes*clients {
			return at, nil
		}
	}
	return time.Time{}, errors.New("not every client has acknowledged")
}
