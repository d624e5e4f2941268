package xds

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"sync/atomic"
	"time"
	"unique"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/aperture"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// The bounds of one stream. reflect.Select, which go-control-plane waits with,
// panics past 65,536 cases, so the number of types must be bounded.
const (
	maxNameLen = 1024 // bytes of a node id, and of a name in a poll
	maxTypes   = 32   // that are not ours, on an aggregated stream
)

// stream is one gRPC stream. It is the cachev3.ConfigWatcher and the callbacks
// of a go-control-plane server of its own, which calls it from the stream's
// goroutine only; that server keeps the protocol, the stream keeps the state.
type stream struct {
	server      *Server
	client      *ledger.Account
	defaultType string // of requests that name none; "" on ADS
	watcher     *resources.Watcher
	asked       asked                // by a request, until its watch is opened
	subscribed  subscription         // what all of them come to
	all         bool                 // the wildcard was part of it when the watch was opened last
	id          string               // of its certificate, else the node id that it sent first
	node        string               // the node id that it sent first
	grpc        bool                 // a gRPC client without a proxy
	java        bool                 // grpc-java
	started     bool                 // a first request for assignments was seen
	met         bool                 // a first request of any kind was
	other       *other               // clusters, routes and listeners; nil until it asks for any
	warming     []string             // clusters that changed before it asked for endpoints
	others      map[string]*unserved // further types that were asked for
	missing     *missing             // the answer to a request for one of them, until its watch is opened
	pushing     resources.Push       // collected, until it is sent
	sentAt      time.Time            // when the last response with assignments was
	size        int                  // of their bytes

	closed atomic.Bool             // by the client, without an error
	cut    context.CancelCauseFunc // ends the stream
}

func (s *Server) newStream(c *ledger.Account, defaultType string) *stream {
	st := &stream{
		server: s, client: c, defaultType: defaultType, others: make(map[string]*unserved),
		watcher: resources.NewWatcher(&c.Acks),
	}
	st.watcher.Uses = s.forms.silent
	return st
}

// received notes the end of the stream, from go-control-plane's receiving goroutine.
func (s *stream) received(err error) {
	if errors.Is(err, io.EOF) {
		s.closed.Store(true)
	}
}

// shared replaces names, in place, by the strings that all clients share: each client's
// own copy would be kept for as long as it subscribes.
func shared(names []string) {
	for i, name := range names {
		names[i] = unique.Make(name).Value()
	}
}

// interest applies a request to the watcher and the acknowledgements, and opens a watch.
func (s *stream) interest(ch resources.WatchRequest, notify func()) (cancel func(), err error) {
	size := 0
	if len(ch.Add) > 0 {
		size = s.subscribed.names.Size()
	}
	if err := s.within(len(s.subscribed.names), size); err != nil {
		return nil, err
	}
	if !s.started {
		s.server.readers.join(s)
		s.watcher.Who = aperture.ClientOf(s.node, s.client.From())
	}
	s.started = true
	s.explain(ch.Add)
	if len(ch.Add)+len(ch.Remove) > 0 {
		s.server.cache.SetNames(s.watcher, s.server.names.shared(s.subscribed.names))
	}
	s.subscribed.names = s.watcher.Names
	s.client.Acks.Subscribe(ch.Add)
	s.client.Acks.Unsubscribe(ch.Remove)
	if s.all && !ch.All { // it has received services that it no longer asks for
		s.client.Acks.Retain(s.subscribed.names.Has)
	}
	s.all = ch.All
	cancel = s.server.cache.Watch(s.watcher, ch, notify)
	s.server.publisher.CheckDeparturesSoon()
	return cancel, nil
}

// explain counts and logs those of names that the client asks for, and may not have.
func (s *stream) explain(names []string) {
	if len(names) == 0 { // as in each ACK
		return
	}
	denied := make(map[string][]string) // by the reason
	for _, name := range names {
		if why := s.client.Acks.Denied(name); why != "" {
			denied[why] = append(denied[why], name)
		}
	}
	for why, services := range denied {
		s.server.denied(s.id, services, why)
	}
}

// checkNode refuses ids that could not be shown or listed in a policy.
func checkNode(id string) error {
	if sanitize.HasControls(id) {
		return errors.New("the node id has control characters, or is not UTF-8")
	}
	return nil
}

// meet returns the id of the node, which only the first request of a stream must contain.
func (s *stream) meet(node *corev3.Node) (id string, err error) {
	if err := checkNode(node.GetId()); err != nil {
		s.server.opts.Refused(refusedNode)
		return "", status.Error(codes.InvalidArgument, err.Error())
	}
	agent := node.GetUserAgentName()
	s.java = s.java || agent == agentJava
	s.grpc = s.grpc || s.java || agent == agentGRPC
	s.client.Program.Store(s.grpc)
	if !s.started && neverPanics(node) {
		s.watcher.NoPanic = true
		s.client.NoPanic.Store(true)
	}
	switch {
	case s.grpc: // they have no metadata
		s.watcher.Uses = assignment.MetadataFilter{}
	case !s.started && said(node, saidUses) != nil:
		s.watcher.Uses = s.server.forms.of(node)
	}
	forget(node, saidPanic, saidUses)
	if !s.met {
		s.met = true
		s.server.arrivals.add(s)
	}
	if l := node.GetLocality(); l != nil {
		if !s.started {
			s.watcher.At = s.server.place(l)
			s.server.ledger.SetLocality(s.client, s.watcher.At.Locality)
		}
		node.Locality = nil // or go-control-plane would keep it
	}
	return node.GetId(), nil
}

// place returns where a client is. It is kept for each, so that clients in one zone share its name.
func (s *Server) place(l *corev3.Locality) zoneaware.Client {
	return zoneaware.Client{Scope: s.opts.Near, Locality: unique.Make(fleet.Locality{
		Region: sanitize.Clip(l.GetRegion(), fleet.MaxServiceName), Zone: sanitize.Clip(l.GetZone(), fleet.MaxServiceName),
	}).Value()}
}

// ask keeps what a request asks for until its watch is opened. A request out of
// bounds is refused before it costs anything.
func (s *stream) ask(a asked) error {
	a.names = slices.DeleteFunc(a.names, func(name string) bool { return name == "" }) // Envoy would reject its assignment
	s.asked = a
	count := max(len(a.names), len(a.dropped), len(a.initial))
	size := max(bytesOf(slices.Values(a.names)), bytesOf(slices.Values(a.dropped)), bytesOf(maps.Keys(a.initial)))
	if err := s.within(count, size); err != nil {
		return err
	}
	shared(a.names)
	return nil
}

// within refuses too many names, and too many bytes of names.
func (s *stream) within(count, size int) error {
	if err := errors.Join(checkCount(count, s.server.opts.MaxNames), checkSize(size, s.server.opts.MaxNameBytes)); err != nil {
		s.server.opts.Refused(refusedNames)
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return nil
}

// finish notes which services the client is to be sent again after it acknowledged a
// response: those in which it has acknowledged that endpoints leave, but still has them.
func (s *stream) finish(acked ledger.Response) {
	s.asked.finish = s.server.publisher.PendingRemovals(s.watcher, acked.Items)
	s.asked.rest = rest(s.size, time.Since(s.sentAt))
}

// A client with a response of this size is busy for some milliseconds.
const large = 32 << 10 // bytes

// rest is for how long a client that has acknowledged a response is spared of changes that can wait: they take a
// quarter of its time at most.
func rest(size int, took time.Duration) time.Duration {
	if size < large {
		return 0
	}
	return min(3*took, time.Second)
}

// collect takes what the response that is about to be sent carries.
func (s *stream) collect(full bool) resources.Push {
	s.client.Acks.BeginResponse()
	s.pushing = s.server.cache.Collect(s.watcher, full)
	return s.pushing
}

// pushed notes that what was collected is on its way under this nonce.
func (s *stream) pushed(nonce string, replaces bool) {
	s.client.Acks.RecordSent(s.pushing.Response(nonce), replaces)
}

// heard notes a request and logs it.
func (s *stream) heard(r request) {
	s.id, s.node = cmp.Or(s.id, r.node), cmp.Or(s.node, r.node)
	s.server.heard(s.client, r)
}

// answer is what the two kinds of response have in common. Both are only filled
// when go-control-plane asks for the message, so that a stream that was busy
// sends what is current by then.
type answer struct{ stream *stream }

// GetReturnedResources returns an empty map: what the client has is known from
// the stale names. It may not be nil, go-control-plane writes to it.
func (answer) GetReturnedResources() map[string]string { return map[string]string{} }

// GetNextVersionMap is the older name of GetReturnedResources.
func (answer) GetNextVersionMap() map[string]string { return map[string]string{} }

// GetResponseVersion returns the version of what was collected.
func (a answer) GetResponseVersion() string { return a.stream.pushing.Version }

// GetVersion is the older name of GetResponseVersion.
func (a answer) GetVersion() (string, error) { return a.stream.pushing.Version, nil }

// GetSystemVersion is the older name of GetResponseVersion.
func (a answer) GetSystemVersion() (string, error) { return a.stream.pushing.Version, nil }

// GetContext returns a context that carries nothing.
func (answer) GetContext() context.Context { return context.Background() }

func checkCount(n, limit int) error {
	if n > limit {
		return fmt.Errorf("too many resource names, at most %d are allowed", limit)
	}
	return nil
}

// bytesOf is how many bytes names have.
func bytesOf(names iter.Seq[string]) (n int) {
	for name := range names {
		n += len(name)
	}
	return n
}

func checkSize(n, limit int) error {
	if n > limit {
		return fmt.Errorf("resource names of %d bytes, at most %d are allowed", n, limit)
	}
	return nil
}

func checkNames(names []string) error {
	for _, name := range names {
		if name == "" {
			return errors.New("a resource name is empty")
		}
		if len(name) > maxNameLen {
			return fmt.Errorf("resource name %q… is %d bytes long, at most %d are allowed", name[:32], len(name), maxNameLen)
		}
	}
	return nil
}

// The callbacks that need nothing done: newStream and Serve see to it.

func (s *stream) OnStreamOpen(context.Context, int64, string) error { return nil }

func (s *stream) OnStreamClosed(int64, *corev3.Node) {}

func (s *stream) OnDeltaStreamOpen(context.Context, int64, string) error { return nil }

func (s *stream) OnDeltaStreamClosed(int64, *corev3.Node) {}
