package regstore

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Request is a request to register or renew an endpoint. Each address has one registration, so a request may conflict
// with the current one. While that is renewed in time, it belongs to its registrar (the caller that made it), and
// requests from others are rejected.
type Request struct {
	Member fleet.Member // The endpoint's metadata. The Store sets its ID, start time and revision.
	// The registrar.
	By fleet.Registered
	// The application's own ID for this run of itself. May be empty.
	Instance string
	ViaAgent bool  // See Registration.ViaAgent.
	Session  int64 // See Registration.Session.
	// The request edits an existing registration, as a Consul check update does. Unlike a registration request, it does
	// not undo a deregistration that this server has yet to receive.
	Amends bool
	// The names of all parts of the contents, if requests change them separately. The value is true if this request
	// states the part, and false if it was copied from the current version. See Part.
	Parts map[string]bool
	Lease
}

// Errors that callers of a Store can test for.
var (
	ErrFull  = errors.New("too many registrations: deregister unused endpoints, or wait until they expire")
	ErrEnded = errors.New("this instance has already deregistered: to register again, use a different value for instance")
	// ErrJustEnded wraps ErrEnded. It is returned if the request may have been sent before the deregistration.
	ErrJustEnded    = fmt.Errorf("%w", ErrEnded)
	ErrStaleSession = errors.New("the agent has started a newer session")
)

// TakenError is returned when an address belongs to another registration that is still being renewed.
type TakenError struct {
	Addr    netip.AddrPort
	By      string
	Service string // Set if the same registrar has the address for another service.
}

func (e TakenError) Error() string {
	if e.Service != "" {
		return fmt.Sprintf("%s is registered for service %q, which is renewed: give each service a port of its own, "+
			"or end that one first (DELETE /register/%[2]s/%[1]s)", e.Addr, e.Service)
	}
	return fmt.Sprintf("%s is registered by %s, who renews it: only %[2]s or an operator may end it", e.Addr, e.By)
}

// registrarName describes who made r. An agent and the applications on its machine share an IP address, but count as
// different registrars.
func (r Registration) registrarName() string {
	if r.ViaAgent {
		return "the agent of " + r.By
	}
	return r.By
}

// CheckDeregister returns an error if actor may not deregister r, because somebody else registered it and still renews
// it. An empty actor means an operator, who may deregister anything.
func (r Registration) CheckDeregister(actor string) error {
	isOperator := actor == ""
	isRegistrar := actor == r.By && !r.ViaAgent
	if r.State == Renewed && !isOperator && !isRegistrar {
		return TakenError{Addr: r.Addr, By: r.registrarName()}
	}
	return nil
}

// ownsAddress reports whether e is renewed in time and its port has not refused a connection since. e may be nil.
func (e *entry) ownsAddress() bool {
	if e == nil || e.State != Renewed {
		return false
	}
	return !e.refusedSinceRenewal() && !e.isSuspected()
}

// checkConflict returns an error if req may not take over the address of e. e may be nil.
func (e *entry) checkConflict(now time.Time, req Request) error {
	isOwned := e.ownsAddress() && !e.isDisprovedBy(req)
	switch {
	case isOwned && (e.By != req.By.By || e.ViaAgent != req.ViaAgent):
		return TakenError{Addr: e.Addr, By: e.registrarName()}
	case isOwned && e.competesWith(req):
		return TakenError{Addr: e.Addr, By: e.By, Service: e.member.Service}
	case e != nil && req.Instance != "" && e.hasDeregistered(now, req):
		// A late renewal must not bring back an instance that has deregistered.
		if e.Instance != req.Instance || now.Sub(e.Since) < maxRequestDelay {
			return ErrJustEnded
		}
		return ErrEnded
	}
	return nil
}

// hasDeregistered reports whether the instance of req has deregistered, either as the holder of e or as a worker.
func (e *entry) hasDeregistered(now time.Time, req Request) bool {
	if e.Instance == req.Instance {
		return !e.isRegistered()
	}
	return slices.ContainsFunc(e.Ends, func(end End) bool {
		return end.Service == req.Member.Service && end.Instance == req.Instance &&
			now.UnixMilli() < end.At.Wall+maxRequestDelay.Milliseconds()
	})
}

// competesWith reports whether req is for another service whose process may be running alongside that of e. If both
// were accepted, each renewal would replace the other registration. There are two exceptions. A different instance is a
// new process, which takes the address over. Registrations with a name (see Lease) are also accepted, because in
// Consul's API the later one replaces the earlier one.
func (e *entry) competesWith(req Request) bool {
	bothAreUnnamed := e.name() == "" && req.name() == ""
	return e.member.Service != req.Member.Service && e.Instance == req.Instance && bothAreUnnamed
}

// isSameProcess reports whether req comes from the process that registered e, or from one of its workers. After a
// registration has ended, the next one counts as a new process even if the old one survived, so that earlier
// observations do not apply to it.
func (e *entry) isSameProcess(req Request) bool {
	if e.member.Service != req.Member.Service {
		return false
	}
	isHolderOrWorker := e.Instance == req.Instance || e.acceptsWorker(req)
	return isHolderOrWorker && e.name() == req.name() && e.isActive()
}

// toRegistration converts the request to its stored form. A process that is already registered at the address keeps its
// ID and start time.
func (req Request) toRegistration(now time.Time, prev *entry) (Registration, error) {
	m := req.Member
	r := Registration{
		Addr:      m.Endpoint.Addr,
		Since:     now.UTC(),
		Tags:      m.Endpoint.Tags,
		ProbePort: m.Probe.Port,
		By:        req.By.By,
		Named:     req.By.Named,
		Instance:  req.Instance,
		ViaAgent:  req.ViaAgent,
		Session:   req.Session,
		Lease:     req.Lease,
	}
	m.Role = fleet.RoleUpstream
	m.Started = now
	m.Revision = 0
	m.Probe.OnBehalf = true
	m.Probe.Port = 0
	m.Endpoint.Tags = nil
	if h := m.Endpoint.Health; h != fleet.Unhealthy && h != fleet.Hanging {
		m.Endpoint.Health = fleet.Healthy
	}
	if prev != nil && prev.isSameProcess(req) {
		r.ID = prev.ID
		m.Started = prev.member.Started
		if prev.hasSameMetadata(m) {
			r.Metadata = prev.Metadata
			return r, nil
		}
	} else {
		r.ID = uuid.New()
	}
	var err error
	r.Metadata, err = fleet.Encode(m)
	return r, err
}

// hasSameContent reports whether r and o describe the endpoint in the same way.
func (r Registration) hasSameContent(o Registration) bool {
	hasSameEndpoint := string(r.Metadata) == string(o.Metadata) && maps.Equal(r.Tags, o.Tags) && r.ProbePort == o.ProbePort
	hasSameRegistrar := r.By == o.By && r.Named == o.Named && r.ViaAgent == o.ViaAgent
	return hasSameEndpoint && hasSameRegistrar && r.equal(o.Lease)
}

// hasSameMetadata reports whether m equals the metadata of e. It saves encoding m again, which would double the cost of
// a renewal.
func (e *entry) hasSameMetadata(m fleet.Member) bool {
	next := *e.member
	next.Endpoint = m.Endpoint
	next.Probe = m.Probe
	next.Routes = m.Routes
	next.Protocol = m.Protocol
	next.Signature = m.Signature
	next.Settings = m.Settings
	next.LocalCheck = cmp.Or(m.LocalCheck, next.LocalCheck) // It may come from Options.HasHTTPCheck.
	next.HealthDetail = m.HealthDetail
	// The encoded metadata omits these fields.
	next.Endpoint.Tags = e.member.Endpoint.Tags
	next.Probe.Port = e.member.Probe.Port
	return next.Equal(e.member)
}
