package sitecerts

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

const (
	// newHostGrace is how long a host may wait for its first certificate before that is a problem.
	newHostGrace = 2 * time.Minute
	// problemFailures is the number of failed renewals that is a problem even if the certificate lasts much longer.
	problemFailures = 3
)

// List describes the hosts that have or need an automatic certificate, sorted by name.
func (m *Manager) List(now time.Time) []client.SiteCertificate {
	m.mu.Lock()
	defer m.mu.Unlock()
	hosts := slices.AppendSeq(m.store.hosts(), maps.Keys(m.wanted))
	slices.Sort(hosts)
	fleetWide := m.fleetInput(now)
	list := []client.SiteCertificate{}
	for _, host := range slices.Compact(hosts) {
		in := m.hostInput(fleetWide, host)
		if in.Certificate != nil || m.wanted[host] != nil {
			list = append(list, m.describe(in))
		}
	}
	return list
}

// describe requires that the caller holds mu.
func (m *Manager) describe(in hostInput) client.SiteCertificate {
	v := client.SiteCertificate{Host: in.Host, Envoys: m.countEnvoys(m.store.get(in.Host))}
	if c := in.Certificate; c != nil {
		v.Serial = c.leaf.SerialNumber.Text(16)
		v.ValidFrom = c.leaf.NotBefore
		v.Expires = c.leaf.NotAfter
	}
	if state := m.wanted[in.Host]; state != nil {
		v.IsOrdering = in.isOrdering() || in.isRequested()
		v.NextOrder = cmpx.Later(in.dueAt(), in.allowedAt()).UTC().Truncate(time.Second)
		v.LastError = in.cause(state.dueSince)
	}
	return v
}

// cause says why the host has not got its next certificate. It is empty if nothing has gone wrong.
func (in hostInput) cause(dueSince time.Time) string {
	var causes []string
	if in.check != nil && in.check.Problem != "" && in.now.Sub(dueSince) >= quickCheckPeriod {
		causes = append(causes, in.check.Problem)
	}
	switch a := in.Attempt; {
	case a == nil:
	case a.Phase == phaseOrdering && !in.isOrdering():
		causes = append(causes, "the EDS server "+a.Server+" has not finished its order")
	case a.Error != "":
		causes = append(causes, a.Error)
	}
	return strings.Join(causes, "; ")
}

// Finding is something that operators should know about a host's certificate.
type Finding struct {
	Host, Text string
	IsProblem  bool // Whether someone has to act. Otherwise the finding is a note.
	Since      time.Time
}

// Findings returns at most one finding for each host that needs a certificate, sorted by host. m may be nil.
func (m *Manager) Findings(now time.Time) (findings []Finding) {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	fleetWide := m.fleetInput(now)
	for _, host := range slices.Sorted(maps.Keys(m.wanted)) {
		if f := m.hostInput(fleetWide, host).finding(m.wanted[host].dueSince); f.Text != "" {
			findings = append(findings, f)
		}
	}
	return findings
}

// finding returns a Finding without text if all is well:
//
//	the host has no certificate                         a note, and after newHostGrace a problem
//	the certificate has expired, or will soon           a problem
//	a revoked machine may have the key                  a note, and a problem once the replacement keeps failing
//	the renewal is due, and something has gone wrong    a note, and a problem once it keeps failing
func (in hostInput) finding(dueSince time.Time) Finding {
	f := Finding{Host: in.Host, Since: dueSince}
	c, cause := in.Certificate, in.cause(dueSince)
	failures := 0
	if in.Attempt != nil {
		failures = in.Attempt.Failures
	}
	if in.isOrdering() {
		failures-- // The running order has been counted in advance.
	}
	switch {
	case c == nil:
		f.Text = in.Host + " has no certificate yet"
		f.IsProblem = in.now.Sub(cmp.Or(dueSince, in.now)) >= newHostGrace
	case !c.isValid(in.now):
		f.Text = fmt.Sprintf("the certificate of %s expired on %s", in.Host, formatTime(c.leaf.NotAfter))
		f.IsProblem = true
	case in.now.After(certs.WarnFrom(c.leaf.NotBefore, c.leaf.NotAfter)):
		f.Text = fmt.Sprintf("the certificate of %s expires on %s", in.Host, formatTime(c.leaf.NotAfter))
		f.IsProblem = true
	case in.isExposed():
		f.Text = fmt.Sprintf("a revoked machine may have the key of %s, which is to be replaced on %s",
			in.Host, formatTime(in.dueAt()))
		f.IsProblem = failures >= problemFailures
	case in.isDue() && cause != "":
		f.Text = fmt.Sprintf("the certificate of %s has not been renewed", in.Host)
		f.IsProblem = failures >= problemFailures
	default:
		return f
	}
	if failures > 0 {
		f.Text += " (" + plural.Count(failures, "failed order") + ")"
	}
	if cause != "" {
		f.Text += ": " + cause
	}
	return f
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 at 15:04 MST") }

// ErrNotWanted means that no Envoy needs an automatic certificate for a host.
var ErrNotWanted = errors.New("it has no route on the HTTPS listeners, the service that claimed it has stopped, " +
	"or no Envoy with --https needs a certificate for it")

// Renew makes the servers order a host's certificate without waiting for its renewal or for the backoff. It does nothing
// if an order is already running, and fails while the CA has asked not to be contacted.
func (m *Manager) Renew(host string, now time.Time) (client.SiteCertificate, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.updateHosts(now)
	fleetWide := m.fleetInput(now)
	switch in := m.hostInput(fleetWide, host); {
	case m.wanted[host] == nil:
		return client.SiteCertificate{}, ErrNotWanted
	case now.Before(in.retryAfter()):
		return client.SiteCertificate{}, fmt.Errorf("the CA accepts no order before %s: %s",
			formatTime(in.retryAfter()), in.Attempt.Error)
	case !in.isOrdering() && !in.isRequested():
		m.store.merge(Record{Host: host, Attempt: in.nextAttempt(phaseRequested, m.opts.Self, now)})
	}
	return m.describe(m.hostInput(fleetWide, host)), nil
}
