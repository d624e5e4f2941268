package xds

import (
	"context"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	cachev3 "github.com/envoyproxy/go-control-plane/pkg/cache/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// OnStreamRequest reads a state-of-the-world request for what it acknowledges, and
// takes out what it asks for. go-control-plane calls it for stale nonces too, which
// acks tells apart.
func (s *stream) OnStreamRequest(_ int64, req *discoveryv3.DiscoveryRequest) error {
	if isRouted(req.GetTypeUrl()) {
		err := s.asks(req.GetTypeUrl(), req.GetResponseNonce(), req.GetNode(),
			request{names: req.GetResourceNames(), version: req.GetVersionInfo()}.judging(req.GetErrorDetail()))
		if err == nil {
			s.crossed(req, s.other.nonces[req.GetTypeUrl()])
		}
		return err
	}
	asks := asked{names: req.GetResourceNames()}
	req.ResourceNames = nil
	if !served(req.GetTypeUrl()) {
		return s.beside(req.GetTypeUrl(), req.GetNode(), asks.names, false)
	}
	node, err := s.meet(req.GetNode())
	if err != nil {
		return err
	}
	if err := s.ask(asks); err != nil {
		return err
	}
	r := request{node: node, names: asks.names, version: req.GetVersionInfo(), verdict: verdictSubscribe}
	if e := req.GetErrorDetail(); e != nil {
		reason := s.why(req.GetResponseNonce(), e.GetMessage())
		sent, pending := s.client.Acks.Nack(req.GetResponseNonce(), reason, time.Now())
		r.verdict, r.reason, r.version, r.repeated = verdictNACK, reason, sent.Version, !pending
	} else if !s.client.Acks.IsPending(req.GetResponseNonce()) {
		s.asked.again = !s.crossed(req, s.client.Acks.LatestPendingNonce())
		if s.asked.again && s.started && s.renews(len(asks.names)) {
			s.client.Acks.RecordUnknownClusterUpdate(time.Now())
		}
	} else if sent, ok := s.client.Acks.AckVersion(req.GetResponseNonce(), req.GetVersionInfo()); ok {
		r.verdict = verdictACK
		s.finish(sent)
	}
	s.heard(r)
	return nil
}

// renews reports whether a request with so many names that judges no response may be for a cluster that was
// updated, see CreateWatch. One that has other names than before is for those, if clusters come from this server:
// it knows which of them it has updated. From elsewhere new and updated ones may come together.
func (s *stream) renews(names int) bool {
	return names == len(s.subscribed.names) || s.other == nil || !s.other.follows(routing.ClusterURL)
}

// crossed has go-control-plane read a request that the client sent before it received the
// latest response, and reports whether it did; latest is that response's nonce, "" once it was
// answered. Without it the request would be ignored, though it may be the last one: gRPC's clients do not answer a
// response of a type that they no longer ask for.
func (s *stream) crossed(req *discoveryv3.DiscoveryRequest, latest string) bool {
	if latest == "" {
		return false
	}
	req.ResponseNonce = latest
	return true
}

// CreateWatch opens a state-of-the-world watch. go-control-plane makes a channel
// of capacity one for each, and drops what is in the older one.
//
// A request that judges no response is answered though nothing may have changed: the
// first one, whatever version it names, and each one that repeats a nonce. Envoy
// repeats it when it needs the names again: for a cluster that CDS updated, or removed
// and added again, or that shares its service with another one. That cluster waits for
// the answer.
func (s *stream) CreateWatch(req *cachev3.Request, sub cachev3.Subscription, out chan cachev3.Response) (func(), error) {
	if isRouted(req.GetTypeUrl()) {
		return s.followSotw(req, sub, out)
	}
	if !served(req.GetTypeUrl()) {
		s.sendMissing(req, out)
		return nil, nil
	}
	s.subscribed.set(s.asked.names)
	names, before := s.subscribed.names, s.watcher.Names
	ch := resources.WatchRequest{
		Add: names.Minus(before), Remove: before.Minus(names), Resend: s.subscribed.of(s.asked.finish), All: s.subscribed.all, Fresh: true, Rest: s.asked.rest,
	}
	ch.Due = (s.asked.again || !s.started) && !s.subscribed.empty()
	s.asked = asked{}
	if !s.started {
		ch.Prior = req.GetVersionInfo()
	}
	return s.interest(ch, func() {
		select {
		case out <- sotwResponse{answer{s}, req}:
		default: // cannot happen: one watch, one response
		}
	})
}

// OnStreamResponse notes what go-control-plane is about to send.
func (s *stream) OnStreamResponse(_ context.Context, _ int64, _ *discoveryv3.DiscoveryRequest, resp *discoveryv3.DiscoveryResponse) {
	if isRouted(resp.GetTypeUrl()) {
		s.other.nonces[resp.GetTypeUrl()] = resp.GetNonce()
		return
	}
	if served(resp.GetTypeUrl()) {
		s.pushed(resp.GetNonce(), true)
	}
}

// sotwResponse answers with every name that the stream asked for.
type sotwResponse struct {
	answer
	req *discoveryv3.DiscoveryRequest
}

var _ cachev3.Response = sotwResponse{}

// GetRequest returns the request that opened the watch.
func (r sotwResponse) GetRequest() *discoveryv3.DiscoveryRequest { return r.req }

// GetDiscoveryResponse collects what is current. The resources come in when the
// response is sent.
func (r sotwResponse) GetDiscoveryResponse() (*discoveryv3.DiscoveryResponse, error) {
	p := r.stream.collect(true)
	return &discoveryv3.DiscoveryResponse{VersionInfo: p.Version, TypeUrl: assignment.TypeURL}, p.Err()
}
