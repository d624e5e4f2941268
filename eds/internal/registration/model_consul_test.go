package registration_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
)

// This file models the applications that use Consul's API. Each of their requests states one part of a registration,
// and the server copies the other parts from its own version. Servers also amend the status, as they do when a TTL
// expires.

const (
	partWeight      = "weight" // Stated by a registration request.
	partMaintenance = "maintenance"
	partStatus      = "status"
)

// note is the value of each part.
type note map[string]string

func noteOf(r regstore.Registration) note {
	n := note{partWeight: "1", partMaintenance: "off", partStatus: "critical"}
	_ = json.Unmarshal(r.Note, &n) // A new service has no note, and keeps the defaults.
	return n
}

// request returns the request that stores n for a.
func (n note) request(a app, addr netip.AddrPort) regstore.Request {
	weight, _ := strconv.ParseUint(n[partWeight], 10, 32)
	a.weight = uint32(weight)
	req := a.request(addr)
	req.Lease = regstore.Lease{Names: []string{a.name}, TTL: 3 * renewEvery * time.Second}
	req.Note, _ = json.Marshal(n)
	req.Parts = map[string]bool{partWeight: false, partMaintenance: false, partStatus: false}
	return req
}

func combineNotes(base, other regstore.Registration, parts []string) (regstore.Request, error) {
	n := noteOf(base)
	for _, part := range parts {
		n[part] = noteOf(other)[part]
	}
	member, err := base.Member()
	if err != nil {
		return regstore.Request{}, err
	}
	return n.request(app{service: member.Service, name: base.Names[0]}, base.Addr), nil
}

// consulRequest returns what s makes of a request that states one part. It reports whether s knows the service.
func (a *app) consulRequest(s *server, addr netip.AddrPort, part, value string) (regstore.Request, bool) {
	stored, _, known := s.registrations.Find(a.name)
	n := noteOf(stored)
	n[part] = value
	req := n.request(*a, addr)
	req.Parts[part], req.Amends = true, part != partWeight
	return req, known
}

// statement is the last acknowledged request for a part.
type statement struct {
	durability
	value string // Replaced by an observation that was made with knowledge of the request.
	at    time.Time
}

// changeConsulService switches the maintenance mode, or lets a server observe that the TTL has expired.
func (m *model) changeConsulService(p *port) {
	if m.oneIn(2) {
		m.statePart(p, p.app, partMaintenance, pick(m, "on", "off"))
		return
	}
	s := pick(m, m.servers[:]...)
	stored, _, known := s.registrations.Find(p.app.name)
	n := noteOf(stored)
	if !s.isRunning() || !known || !s.registrations.IsActive(p.app.service, p.addr) || n[partStatus] == "expired" {
		return
	}
	n[partStatus] = "expired"
	req := n.request(*p.app, p.addr)
	if err := s.registrations.Amend(stored, req.Member, req.Lease, []string{partStatus}); err != nil {
		m.t.Fatal(err)
	}
	m.logf("server %d observes that the TTL of %s has expired", s.index, p.addr)
	// An observation applies only if its server had the last statement. Otherwise the statement must survive it.
	if st := p.stated[partStatus]; st != nil && stored.Parts[partStatus].Stated.Wall >= st.at.UnixMilli()-1 {
		st.value = "expired"
		st.add(s, stored.Stamp, s.record(p.addr).Stamp, false)
	}
	step(func() { s.waitSaved(p.addr) })
}

// statePart sends a request that changes one part of a registration. a has deregistered unless it is p.app.
func (m *model) statePart(p *port, a *app, part, value string) {
	m.request(fmt.Sprintf("%s of %s %s is %s", part, p.addr, a.name, value), func(s *server) bool {
		req, known := a.consulRequest(s, p.addr, part, value)
		if !known {
			return false
		}
		before, claimed := s.record(p.addr).Stamp, s.record(p.addr).Claimed
		_, _, err := s.registrations.Put(req)
		if err == nil && p.app == a {
			p.stated[part] = &statement{value: value, at: time.Now()}
			p.stated[part].add(s, before, s.record(p.addr).Stamp, true)
			// If another application has had the address since the server's copy was registered, that application's record
			// may replace the copy before the copy meets the current one. design/deciding.md states this limit.
			p.stated[part].lost = claimed.Wall < p.holderSince.UnixMilli()-1
		}
		s.waitSaved(p.addr)
		return err == nil || p.app == nil
	})
}

// compareParts checks that each part has the value of its last statement, or of an observation that followed it.
func (m *model) compareParts(p *port) {
	if p.app == nil || p.lost {
		return
	}
	for part, st := range p.stated {
		m.compare(&st.durability, fmt.Sprintf("the %s of %s", part, p.addr), st.value, func(s *server) string {
			return noteOf(s.record(p.addr))[part]
		})
	}
}
