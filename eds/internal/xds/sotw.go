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
// request into s.staged, so that go-control-plane does not store them. go-control-plane then calls CreateWatch, which
// applies the staged names. It calls OnStreamRequest even for stale nonces, which ledger.Acks recognizes.
func (s *stream) OnStreamRequest(_ int64, req *discoveryv3.DiscoveryRequest) error {
	if isConfigType(req.GetTypeUrl()) {
		err := s.onConfigRequest(req.GetTypeUrl(), req.GetResponseNonce(), req.GetNode(),
			requestInfo{names: req.GetResourceNames(), version: req.GetVersionInfo()}.withErrorDetail(
				req.GetErrorDetail()))
		if err == nil {
			s.adoptPendingNonce(req, s.config.nonces[req.GetTypeUrl()])
		}
		return err
	}
	staged := stagedRequest{names: req.GetResourceNames()}
	req.ResourceNames = nil
	if !isServed(req.GetTypeUrl()) {
		return s.onUnservedType(req.GetTypeUrl(), req.GetNode(), staged.names, false)
	}
	node, err := s.identifyNode(req.GetNode())
	if err != nil {
		return err
	}
	if err := s.stageSubscription(staged); err != nil {
		return err
	}
	r := requestInfo{
		node:    node,
		names:   staged.names,
		version: req.GetVersionInfo(),
		verdict: verdictSubscribe,
	}
	if e := req.GetErrorDetail(); e != nil {
		reason := s.nackReason(req.GetResponseNonce(), e.GetMessage())
		sent, pending := s.client.Acks.Nack(req.GetResponseNonce(), reason, time.Now())
		r.verdict, r.reason, r.version, r.repeated = verdictNACK, reason, sent.Version, !pending
	} else if !s.client.Acks.IsPending(req.GetResponseNonce()) {
		// The request is neither an ACK nor a NACK. It needs a response, unless one is already on its way.
		s.staged.mustRespond = !s.adoptPendingNonce(req, s.client.Acks.LatestPendingNonce())
		if s.staged.mustRespond && s.endpointsRequested && s.mayFollowClusterUpdate(len(staged.names)) {
			s.client.Acks.RecordUnknownClusterUpdate(time.Now())
		}
	} else if sent, ok := s.client.Acks.AckVersion(req.GetResponseNonce(), req.GetVersionInfo()); ok {
		r.verdict = verdictACK
		s.afterAck(sent)
	}
	s.recordRequest(r)
	return nil
}

// mayFollowClusterUpdate reports whether a request that is neither an ACK nor a NACK may have been caused by a cluster
// update (see CreateWatch). If this server provides the clusters, it knows which of them it has updated, so a different
// number of names is attributed to added or removed clusters. If clusters come from elsewhere, new and updated clusters
// may arrive together.
func (s *stream) mayFollowClusterUpdate(nameCount int) bool {
	return nameCount == len(s.subscribed.names) || s.config == nil || !s.config.hasSubscribed(routing.ClusterURL)
}

// adoptPendingNonce handles a request that the client sent before it received the latest response. pendingNonce is that
// response's nonce, or "" if the response has been answered, in which case adoptPendingNonce does nothing and returns
// false.
//
// go-control-plane would ignore such a request as stale, so its nonce is replaced with pendingNonce. The request must
// not be lost, because it may be the client's last: gRPC clients do not answer a response of a type that they no longer
// subscribe to.
func (s *stream) adoptPendingNonce(req *discoveryv3.DiscoveryRequest, pendingNonce string) bool {
	if pendingNonce == "" {
		return false
	}
	req.ResponseNonce = pendingNonce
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
	if isConfigType(req.GetTypeUrl()) {
		return s.watchConfigSotw(req, sub, out)
	}
	if !isServed(req.GetTypeUrl()) {
		s.sendEmptyReply(req, out)
		return nil, nil
	}
	s.subscribed.set(s.staged.names)
	names, before := s.subscribed.names, s.watcher.Names
	change := resources.WatchRequest{
		Add:            names.Minus(before),
		Remove:         before.Minus(names),
		Resend:         s.subscribed.filter(s.staged.resend),
		All:            s.subscribed.all,
		DiscardsQueued: true,
		Cooldown:       s.staged.cooldown,
	}
	change.MustRespond = (s.staged.mustRespond || !s.endpointsRequested) && !s.subscribed.isEmpty()
	s.staged = stagedRequest{}
	if !s.endpointsRequested {
		change.Prior = req.GetVersionInfo()
	}
	return s.watchEndpoints(change, func() {
		select {
		case out <- sotwResponse{lazyResponse{s}, req}:
		default: // This cannot happen, because each watch sends only one response.
		}
	})
}

// OnStreamResponse records the response that go-control-plane is about to send.
func (s *stream) OnStreamResponse(
	_ context.Context,
	_ int64,
	_ *discoveryv3.DiscoveryRequest,
	resp *discoveryv3.DiscoveryResponse,
) {
	if isConfigType(resp.GetTypeUrl()) {
		s.config.nonces[resp.GetTypeUrl()] = resp.GetNonce()
		return
	}
	if isServed(resp.GetTypeUrl()) {
		s.recordSent(resp.GetNonce(), true) // This response replaces all pending responses.
	}
}

// sotwResponse is a state-of-the-world response with all subscribed assignments.
type sotwResponse struct {
	lazyResponse
	req *discoveryv3.DiscoveryRequest
}

var _ cachev3.Response = sotwResponse{}

// GetRequest returns the request that opened the watch.
func (r sotwResponse) GetRequest() *discoveryv3.DiscoveryRequest { return r.req }

// GetDiscoveryResponse collects the current assignments. They are added to the message by sotwStream.Send.
func (r sotwResponse) GetDiscoveryResponse() (*discoveryv3.DiscoveryResponse, error) {
	p := r.stream.collect(true) // Collect all subscribed services, not only those that changed.
	return &discoveryv3.DiscoveryResponse{VersionInfo: p.Version, TypeUrl: assignment.TypeURL}, p.Encode()
}
