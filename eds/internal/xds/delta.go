package xds

import (
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	cachev3 "github.com/envoyproxy/go-control-plane/pkg/cache/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
)

// OnStreamDeltaRequest reads a delta request for what it acknowledges, and takes out
// what it asks for. A delta request carries a nonce only to acknowledge or to reject.
func (s *stream) OnStreamDeltaRequest(_ int64, req *discoveryv3.DeltaDiscoveryRequest) error {
	if req.GetTypeUrl() == "" { // go-control-plane fills it in only later, and refuses it on ADS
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

// CreateDeltaWatch opens a delta watch. All types of a stream share one channel,
// which go-control-plane drains before each request and closes after it has
// canceled every watch; watcher.queued keeps at most one response of ours in it.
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
		default: // cannot happen: the channel holds two for each type
		}
	})
}

// deltaChange reads what the request adds and removes. A name that is subscribed
// again is sent again: the client may have dropped it meanwhile. On the first request,
// names that the client has in their current version are not sent
// (DeltaDiscoveryRequest.initial_resource_versions).
func (s *stream) deltaChange() resources.WatchRequest {
	s.subscribed.change(&s.server.names, s.asked.names, s.asked.dropped)
	ch := resources.WatchRequest{All: s.subscribed.all, Resend: s.subscribed.of(s.asked.finish), Rest: s.asked.rest}
	if !s.started {
		for _, name := range s.warming { // its endpoints are sent though the client has them
			delete(s.asked.initial, name)
		}
		s.warming = nil
		ch.Initial, ch.Priors = s.asked.initial, true
		ch.Due = ch.All && len(ch.Initial) == 0 // a wildcard client waits for the answer that there is nothing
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
			if ch.All { // the wildcard still covers it, and the client waits for its content
				ch.Resend = append(ch.Resend, name)
			}
		}
	}
	s.asked = asked{} // all of it is in ch
	return ch
}

// OnStreamDeltaResponse notes what go-control-plane is about to send.
func (s *stream) OnStreamDeltaResponse(_ int64, _ *discoveryv3.DeltaDiscoveryRequest, resp *discoveryv3.DeltaDiscoveryResponse) {
	if isRouted(resp.GetTypeUrl()) {
		s.other.nonces[resp.GetTypeUrl()] = resp.GetNonce()
		return
	}
	if served(resp.GetTypeUrl()) {
		s.pushed(resp.GetNonce(), false)
	}
}

// deltaResponse answers with what the client does not have yet.
type deltaResponse struct {
	answer
	req *discoveryv3.DeltaDiscoveryRequest
}

var _ cachev3.DeltaResponse = deltaResponse{}

// GetDeltaRequest returns the request that opened the watch.
func (r deltaResponse) GetDeltaRequest() *discoveryv3.DeltaDiscoveryRequest { return r.req }

// GetDeltaDiscoveryResponse collects what is current. The resources come in when
// the response is sent.
func (r deltaResponse) GetDeltaDiscoveryResponse() (*discoveryv3.DeltaDiscoveryResponse, error) {
	p := r.stream.collect(false)
	return &discoveryv3.DeltaDiscoveryResponse{SystemVersionInfo: p.Version, TypeUrl: assignment.TypeURL}, p.Err()
}
