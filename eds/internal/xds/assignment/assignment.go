// Package assignment encodes the endpoints of one service as a cluster load assignment (EDS). It is
// pure: no clock, no goroutine, no I/O. An assignment is encoded once, and all clients share its
// bytes. After a change of one endpoint, some 8 are encoded again and the others are copied
// (chunk.go).
//
// Its version is derived from its content, so that any EDS server that knows the same fleet sends
// the same, and an Envoy that reconnects over delta to another server is sent nothing.
package assignment

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// TypeURL is the type URL of a load assignment.
const TypeURL = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"

// Assignment is the content of one service, and never changes. It is encoded once, when a
// client first asks for it; one that was replaced before that is never encoded.
type Assignment struct {
	Name      string
	Endpoints []Endpoint // sorted by address
	Settings             // set before the first use

	once     sync.Once
	encoding *encoding // by once; empty with err
	err      error
	done     atomic.Bool                // encoded, without err
	before   atomic.Pointer[Assignment] // an encoded one that shares endpoints with it; nil once done

	json func() ([]byte, error) // see JSON

	forGRPC sync.Once
	grpc    mem.BufferSlice // by forGRPC

	views  views
	stocks map[int]*stock // by the size of parts; guarded by the mutex of Aperture
}

// Settings are what an assignment has beside its endpoints.
type Settings struct {
	Near      zoneaware.Scope // which endpoints clients prefer; "": what the server prefers
	Keys      Keys            // by which requests choose endpoints; the same for each Assignment of a server
	Dropped   split.Share     // of the requests, which clients answer with an error
	Unreached []Unreached
	Aperture  *Aperture // nil: each client has all endpoints
}

// Same reports whether clients receive the same with s as with o.
func (s Settings) Same(o Settings) bool {
	return s.Near == o.Near && s.Dropped == o.Dropped && slices.Equal(s.Unreached, o.Unreached) && s.Aperture.Same(o.Aperture)
}

// Unreached is an endpoint on which the requests of clients in a zone fail, and those of others do not. Clients
// in that zone use it last, if they prefer some endpoints to others.
type Unreached struct {
	Addr netip.AddrPort
	From fleet.Locality
}

// UnreachedOf returns those of a service.
func UnreachedOf(s registry.Service) (list []Unreached) {
	for _, d := range s.Doubts {
		if d.Out && d.Zone != (fleet.Locality{}) {
			list = append(list, Unreached{d.Addr, d.Zone})
		}
	}
	return list
}

// New is the assignment of a service that follows before, which may be
// nil. The endpoints must have passed sift and be sorted by address; the slice is kept.
func New(name string, endpoints []Endpoint, before *Assignment) *Assignment {
	a := &Assignment{Name: name, Endpoints: endpoints}
	if before != nil {
		older := before.before.Load()
		if before.done.Load() { // after the load: done is set before that is cleared
			older = before
		}
		a.before.Store(older)
	}
	a.json = sync.OnceValues(func() ([]byte, error) {
		if err := a.Encode(); err != nil {
			return nil, err
		}
		return toJSON(a.encoding.value.Materialize())
	})
	return a
}

// encoded returns the bytes, and makes them at the first call. That may take a while: do
// not call it with a lock that the registry's goroutine waits for.
func (a *Assignment) encoded() *encoding {
	a.once.Do(func() { a.keep(a.encode(a.before.Load())) })
	return a.encoding
}

// keep is called by once.
func (a *Assignment) keep(e *encoding, err error) {
	if err != nil {
		a.encoding, a.err = &encoding{}, err
		return
	}
	a.encoding = e
	a.done.Store(true)
	a.before.Store(nil)
}

// Encode makes the bytes if that has not been done yet. It returns why they cannot be made.
func (a *Assignment) Encode() error {
	a.encoded()
	return a.err
}

// Encoded reports whether the bytes have been made.
func (a *Assignment) Encoded() bool { return a.done.Load() }

// Version identifies the content.
func (a *Assignment) Version() string { return a.encoded().version }

// Delta is the field "resources" of a DeltaDiscoveryResponse.
func (a *Assignment) Delta() mem.BufferSlice { return a.encoded().delta }

// Sotw is the field "resources" of a DiscoveryResponse.
func (a *Assignment) Sotw() mem.BufferSlice { return a.encoded().sotw }

// JSON is the assignment as compact JSON, without an "@type". It is made once.
func (a *Assignment) JSON() ([]byte, error) { return a.json() }

// Same reports whether a and b have the same content.
func (a *Assignment) Same(b *Assignment) bool {
	return a == b || a.Settings.Same(b.Settings) && slices.EqualFunc(a.Endpoints, b.Endpoints, sameServed)
}

// Check returns which endpoints cannot be in an assignment, and why.
func (a *Assignment) Check() error {
	var errs []error
	for _, e := range a.Endpoints {
		if err := e.Check(); err != nil {
			errs = append(errs, fmt.Errorf("service %q, endpoint %s: %w", a.Name, e.Addr, err))
		}
	}
	return errors.Join(errs...)
}

// Empty is the assignment of a service without endpoints. Envoy takes a missing resource
// for "unchanged", so an assignment without endpoints must be sent.
func Empty(name string) *Assignment { return New(name, nil, nil) }

// toJSON turns an encoded assignment into compact JSON with the field names of
// the .proto files, which Envoys of all versions read.
func toJSON(b []byte) ([]byte, error) {
	var cla endpointv3.ClusterLoadAssignment
	if err := proto.Unmarshal(b, &cla); err != nil {
		return nil, fmt.Errorf("read an encoded assignment: %w", err)
	}
	j, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(&cla)
	if err != nil {
		return nil, fmt.Errorf("write an assignment as JSON: %w", err)
	}
	return json.Marshal(json.RawMessage(j)) // protojson's white space differs from build to build
}
