package xds

import (
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	cachev3 "github.com/envoyproxy/go-control-plane/pkg/cache/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
)

// OnStreamDeltaRequest records the ACK or NACK in a delta request. It also moves the resource names out of the request,
// so that go-control-plane does not store them. A delta request has a nonce only if it is an ACK or a NACK.
func (s *stream) OnStreamDeltaRequest(_ int64, req *discoveryv3.DeltaDiscoveryRequest) error {
	// go-control-plane fills in the default only later, and rejects an empty type on ADS.
	if req.GetTypeUrl() == "" {
		req.TypeUrl = s.defaultType
	}
	if isRouted(req.GetTypeUrl()) {
		initial := req.GetInitialResourceVersions()
		req.InitialResourceVersions = nil
		err := s.asks(req.GetTypeUrl(), req.GetResponseNonce(), req.GetNode(),
			request{names: req.GetResourceNamesSubscribe(), dropped: req.GetResourceNamesUnsubscribe()}.judging(req.GetErrorDetail()))
		if err == nil {
			s.other.initial = initial
		}
		return err
	}
	asks := asked{
		names: req.GetResourceNamesSubscribe(), dropped: req.GetResourceNamesUnsubscribe(), initial: req.GetInitialResourceVersions(),
	}
	req.ResourceNamesSubscribe, req.ResourceNamesUnsubscribe, req.InitialResourceVersions = nil, nil, nil
	if !served(req.GetTypeUrl()) {
		return s.beside(req.GetTypeUrl(), req.GetNode(), asks.names, true)
	}
	node, err := s.meet(req.GetNode())
	if err != nil {
		return err
	}
	if err := s.ask(asks); err != nil {
		return err
	}
	r := request{node: node, names: asks.names, dropped: asks.dropped, verdict: verdictSubscribe}
	if e := req.GetErrorDetail(); e != nil {
		reason := s.why(req.GetResponseNonce(), e.GetMessage())
		sent, pending := s.client.Acks.Nack(req.GetResponseNonce(), reason, time.Now())
		r.verdict, r.reason, r.version, r.repeated = verdictNACK, reason, sent.Version, !pending
		r.names = sent.Names()
	} else if sent, ok := s.client.Acks.Ack(req.GetResponseNonce()); ok {
		r.verdict, r.version, r.names = verdictACK, sent.Version, sent.Names()
		s.finish(sent)
	}
	s.heard(r)
	return nil
}

// CreateDeltaWatch opens a delta watch. All resource types on a stream share one channel, which go-control-plane drains
// before each request and closes after it has canceled every watch. The Watcher ensures that the channel holds at most
// one response with assignments.
func (s *stream) CreateDeltaWatch(req *cachev3.DeltaRequest, sub cachev3.Subscription, out chan cachev3.DeltaResponse) (func(), error) {
	if isRouted(req.GetTypeUrl()) {
		return s.followDelta(req, sub, out)
	}
	if !served(req.GetTypeUrl()) {
		s.sendMissingDelta(req, out)
		return nil, nil
	}
	return s.interest(s.deltaChange(), func() {
		select {
		case out <- deltaResponse{answer{s}, req}:
		default: // This cannot happen, because the channel has room for two responses per type.
		}
	})
}

// deltaWatchRequest applies the staged request to the subscription, and returns the resulting change. A name that is
// subscribed again is also sent again, because the client may have discarded it. On the first request, names that the
// client already has in their current version are not sent (see initial_resource_versions in DeltaDiscoveryRequest).
func (s *stream) deltaChange() resources.WatchRequest {
	s.subscribed.change(&s.server.names, s.asked.names, s.asked.dropped)
	ch := resources.WatchRequest{All: s.subscribed.all, Resend: s.subscribed.of(s.asked.finish), Rest: s.asked.rest}
	if !s.started {
		// A warming cluster needs its endpoints even if the client already has them.
		for _, name := range s.warming {
			delete(s.asked.initial, name)
		}
		s.warming = nil
		ch.Initial, ch.Priors = s.asked.initial, true
		// A wildcard client waits for a response even if there are no resources.
		ch.Due = ch.All && len(ch.Initial) == 0
	}
	ch.Add = make([]string, 0, len(s.asked.names))
	for _, name := range s.asked.names {
		if s.subscribed.names.Has(name) {
			ch.Add = append(ch.Add, name)
		}
	}
	for _, name := range s.asked.dropped {
		if name != resources.Wildcard && !s.subscribed.names.Has(name) {
			ch.Remove = append(ch.Remove, name)
			if ch.All { // The wildcard still covers the name, and the client expects to be sent its content.
				ch.Resend = append(ch.Resend, name)
			}
		}
	}
	s.asked = asked{} // The staged request has been consumed.
	return ch
}

// OnStreamDeltaResponse records the response that go-control-plane is about to send.
func (s *stream) OnStreamDeltaResponse(_ int64, _ *discoveryv3.DeltaDiscoveryRequest, resp *discoveryv3.DeltaDiscoveryResponse) {
	if isRouted(resp.GetTypeUrl()) {
		s.other.nonces[resp.GetTypeUrl()] = resp.GetNonce()
		return
	}
	if served(resp.GetTypeUrl()) {
		s.pushed(resp.GetNonce(), false)
	}
}

// deltaResponse is a delta response with the assignments that the client does not have yet.
type deltaResponse struct {
	answer
	req *discoveryv3.DeltaDiscoveryRequest
}

var _ cachev3.DeltaResponse = deltaResponse{}

// GetDeltaRequest returns the request that opened the watch.
func (r deltaResponse) GetDeltaRequest() *discoveryv3.DeltaDiscoveryRequest { return r.req }

// GetDeltaDiscoveryResponse collects the current assignments. They are added to the message by deltaStream.Send.
func (r deltaResponse) GetDeltaDiscoveryResponse() (*discoveryv3.DeltaDiscoveryResponse, error) {
	p := r.stream.collect(false)
	return &discoveryv3.DeltaDiscoveryResponse{SystemVersionInfo: p.Version, TypeUrl: assignment.TypeURL}, p.Err()
}
