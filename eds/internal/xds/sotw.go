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

// OnStreamRequest records the ACK or NACK in a state-of-the-world request. It also moves the resource names out of the
// request, so that go-control-plane does not store them. go-control-plane calls it even for stale nonces, which
// ledger.Acks recognizes.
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

// mayFollowClusterUpdate reports whether a request that is neither an ACK nor a NACK may have been caused by a cluster
// update (see CreateWatch). If this server provides the clusters, it knows which of them it has updated, so a different
// number of names is attributed to added or removed clusters. If clusters come from elsewhere, new and updated clusters
// may arrive together.
func (s *stream) renews(names int) bool {
	return names == len(s.subscribed.names) || s.other == nil || !s.other.follows(routing.ClusterURL)
}

// adoptPendingNonce handles a request that crossed the latest response on the wire, and reports whether this request
// did. latest is that response's nonce, or "" if it has been answered.
//
// go-control-plane would ignore such a request as stale, so its nonce is replaced. The request may be the client's
// last, because gRPC clients do not answer a response of a type that they no longer subscribe to.
func (s *stream) crossed(req *discoveryv3.DiscoveryRequest, latest string) bool {
	if latest == "" {
		return false
	}
	req.ResponseNonce = latest
	return true
}

// CreateWatch opens a state-of-the-world watch. go-control-plane creates a channel of capacity one for each watch, and
// discards the contents of the previous channel.
//
// A request that is neither an ACK nor a NACK is answered even if nothing has changed. That applies to the first
// request, whatever version it reports, and to any request that repeats a nonce. Envoy repeats a nonce when it needs
// the endpoints again, for a cluster that CDS updated, that was removed and added again, or that shares its service
// with another cluster. That cluster waits for the response.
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
		default: // This cannot happen, because each watch sends only one response.
		}
	})
}

// OnStreamResponse records the response that go-control-plane is about to send.
func (s *stream) OnStreamResponse(_ context.Context, _ int64, _ *discoveryv3.DiscoveryRequest, resp *discoveryv3.DiscoveryResponse) {
	if isRouted(resp.GetTypeUrl()) {
		s.other.nonces[resp.GetTypeUrl()] = resp.GetNonce()
		return
	}
	if served(resp.GetTypeUrl()) {
		s.pushed(resp.GetNonce(), true)
	}
}

// sotwResponse is a state-of-the-world response with all subscribed assignments.
type sotwResponse struct {
	answer
	req *discoveryv3.DiscoveryRequest
}

var _ cachev3.Response = sotwResponse{}

// GetRequest returns the request that opened the watch.
func (r sotwResponse) GetRequest() *discoveryv3.DiscoveryRequest { return r.req }

// GetDiscoveryResponse collects the current assignments. They are added to the message by sotwStream.Send.
func (r sotwResponse) GetDiscoveryResponse() (*discoveryv3.DiscoveryResponse, error) {
	p := r.stream.collect(true)
	return &discoveryv3.DiscoveryResponse{VersionInfo: p.Version, TypeUrl: assignment.TypeURL}, p.Err()
}
