package regstore

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Request is what a request says of an endpoint.
type Request struct {
	Member   fleet.Member // what it announces; its id, start and revision are the Store's
	By       fleet.Registered
	Instance string
	Watched  bool  // see Registration
	Session  int64 // likewise
	Lease
}

// The errors of a Store that callers tell apart.
var (
	ErrFull  = errors.New("too many registrations: end some, or have them expire")
	ErrEnded = errors.New("this instance has ended its registration: start another one, with another name for it")
	ErrLater = errors.New("its agent has said something else since")
)

// TakenError is returned for an address that another one has registered, who renews it.
type TakenError struct {
	Addr    netip.AddrPort
	By      string
	Service string // set where it is the same one, for another service
}

func (e TakenError) Error() string {
	if e.Service != "" {
		return fmt.Sprintf("%s is registered for service %q, which is renewed: give each service a port of its own, or end that one first (DELETE /register/%[2]s/%[1]s)", e.Addr, e.Service)
	}
	return fmt.Sprintf("%s is registered by %s, who renews it: only %[2]s or an operator may end it", e.Addr, e.By)
}

// who has registered r, in words. The programs of a machine do not speak for its agent, nor that for them, though both have its address.
func (r Registration) who() string {
	if r.Watched {
		return "the agent of " + r.By
	}
	return r.By
}

// CheckEnd refuses that by ends r if another one has registered it, who renews it. "" stands for an operator, who may end any.
func (r Registration) CheckEnd(by string) error {
	if by != "" && (by != r.By || r.Watched) && r.State == Renewed {
		return TakenError{Addr: r.Addr, By: r.who()}
	}
	return nil
}

// owns reports whether its address is that of e: its program renews it, and its port has not refused since. e may be nil.
func (e *entry) owns() bool { return e != nil && e.State == Renewed && !e.refusedSince() }

// refuses returns why c may not have the address of e; nil if it may. e may be nil.
func (e *entry) refuses(c Request) error {
	switch {
	case e.owns() && (e.By != c.By.By || e.Watched != c.Watched):
		return TakenError{Addr: e.Addr, By: e.who()}
	case e.owns() && e.rivals(c):
		return TakenError{Addr: e.Addr, By: e.By, Service: e.member.Service}
	case e != nil && !e.known() && c.Instance != "" && e.Instance == c.Instance:
		return ErrEnded
	}
	return nil
}

// rivals reports whether c is for another service, of a program that may run beside the one that e is about: each would take
// the other out with its next renewal.
func (e *entry) rivals(c Request) bool {
	return e.member.Service != c.Member.Service && e.Instance == c.Instance && e.name() == "" && c.name() == ""
}

// continues reports whether c comes from the process that was registered before. What was found out about one that has ended
// says nothing of it, even if it has lived on behind a port that refused.
func (e *entry) continues(c Request) bool {
	return e.member.Service == c.Member.Service && e.Instance == c.Instance && e.name() == c.name() && !e.State.ended()
}

// registration returns c as it is stored. A process that was registered at the address before keeps its id and its start.
func (c Request) registration(now time.Time, was *entry) (Registration, error) {
	m := c.Member
	r := Registration{
		Addr: m.Endpoint.Addr, Since: now.UTC(), Tags: m.Endpoint.Tags, Asked: m.Probe.Port,
		By: c.By.By, Named: c.By.Named, Instance: c.Instance, Watched: c.Watched, Session: c.Session, Lease: c.Lease,
	}
	m.Role, m.Started, m.Revision = fleet.RoleUpstream, now, 0
	m.Probe.OnBehalf, m.Probe.Port, m.Endpoint.Tags = true, 0, nil
	if h := m.Endpoint.Health; h != fleet.Unhealthy && h != fleet.Hanging {
		m.Endpoint.Health = fleet.Healthy
	}
	if was != nil && was.continues(c) {
		r.ID, m.Started = was.ID, was.member.Started
		if was.announces(m) {
			r.Announce = was.Announce
			return r, nil
		}
	} else {
		r.ID = uuid.New()
	}
	var err error
	r.Announce, err = fleet.Encode(m)
	return r, err
}

// says reports whether r changes nothing about the endpoint.
func (e *entry) says(r Registration) bool {
	return string(r.Announce) == string(e.Announce) && maps.Equal(r.Tags, e.Tags) && r.Asked == e.Asked && r.By == e.By && r.Named == e.Named && r.Watched == e.Watched && r.equal(e.Lease)
}

// announces reports whether m is what e announces: to encode it again takes as long as the rest of a renewal.
func (e *entry) announces(m fleet.Member) bool {
	next := *e.member
	next.Endpoint, next.Probe, next.Routes, next.Protocol, next.Signature = m.Endpoint, m.Probe, m.Routes, m.Protocol, m.Signature
	next.Endpoint.Tags, next.Probe.Port = e.member.Endpoint.Tags, e.member.Probe.Port // which it does not have
	return next.Equal(e.member)
}
