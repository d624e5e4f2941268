package sitecerts

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// This file decides when a host gets an order, and from which server. It has no clock and does no I/O.

const (
	day  = 24 * time.Hour
	week = 7 * day

	// orderTimeout limits one order. Other servers leave the host alone for orderLease after the order has started.
	orderTimeout = 90 * time.Second
	orderLease   = orderTimeout + 10*time.Second

	// turnLength is how long a server may do nothing before the next one takes over.
	turnLength = 30 * time.Second
	// uncheckedDelay is how long an order waits for the check to pass. The check is only advice, because NAT or split DNS
	// can make it fail although the CA would succeed.
	uncheckedDelay = 25 * time.Second

	// Let's Encrypt blocks a name after five failed validations in an hour.
	maxFailuresPerHour = 4
	maxSituations      = 16
	maxRetryAfter      = week + day // The longest limits of Let's Encrypt last a week.
	maxUnavailableWait = 10 * time.Minute

	// steadyOrders is how many of the last orders must share a situation before new addresses restart the backoff. That
	// many take over a day, which matters because Let's Encrypt pauses a name that keeps failing many times a day.
	steadyOrders = 5

	// revocationDelay lets several revocations share one replacement. It also lets every server learn of the revocation
	// before there is a new key to hand out.
	revocationDelay = time.Minute
	// Let's Encrypt issues five certificates for a name in a week.
	maxReplacementsPerWeek = 2
)

// CheckResult says whether the CA is likely to reach the fleet's Envoys under a host name.
type CheckResult struct {
	Addresses  []netip.Addr // What DNS lists, sorted.
	IsNotInDNS bool         // DNS has answered that the name has no address.
	Problem    string       // What is wrong, in plain words. It is empty if the check has passed.
}

// Window is the period in which the CA suggests to renew a certificate (RFC 9773). It is zero if that is not known.
type Window struct{ Start, End time.Time }

// hostInput is everything that the decisions about one host depend on.
type hostInput struct {
	Record
	now       time.Time
	directory string // This server's CA.
	// The CAs that other servers have used lately. While the servers disagree, they leave each other's certificates alone.
	peerDirectories []string
	lastRevocation  time.Time
	window          Window
	check           *CheckResult // Nil until a check has finished.
}

// isExposed reports whether a revoked machine may have the current key.
func (in hostInput) isExposed() bool {
	return in.Certificate != nil && in.lastRevocation.After(in.Certificate.AfterRevocation)
}

func (in hostInput) isRequested() bool {
	return in.Attempt != nil && in.Attempt.Phase == phaseRequested
}

func (in hostInput) isOrdering() bool {
	return in.Attempt != nil && in.Attempt.Phase == phaseOrdering && in.now.Before(in.past(in.Attempt.At).Add(orderLease))
}

// dueAt returns when the host needs a new certificate:
//
//	it has none, or an operator has asked     now
//	it is from a CA that no server uses       now
//	a revoked machine may have its key        at replacementTime, unless renewalTime is earlier
//	otherwise                                 at renewalTime
func (in hostInput) dueAt() time.Time {
	c := in.Certificate
	switch {
	case c == nil, in.isRequested():
		return in.now
	case c.Directory != in.directory && !slices.Contains(in.peerDirectories, c.Directory):
		return in.now
	case in.isExposed():
		return cmpx.Earlier(renewalTime(c, in.window), replacementTime(c, in.lastRevocation))
	default:
		return renewalTime(c, in.window)
	}
}

// renewalTime returns when c is renewed. The point in the CA's window comes from the serial number, so that all servers
// choose the same one. Without a window, a third of the lifetime is left, or half for a short-lived certificate.
func renewalTime(c *Certificate, w Window) time.Time {
	lifetime, expiry := c.lifetime(), c.leaf.NotAfter
	at := expiry.Add(-lifetime / 3)
	switch {
	case w.End.After(w.Start):
		sum := sha256.Sum256(c.leaf.SerialNumber.Bytes())
		share := float64(binary.BigEndian.Uint16(sum[:])) / (1 << 16)
		at = w.Start.Add(time.Duration(share * float64(w.End.Sub(w.Start))))
	case lifetime < 10*day:
		at = expiry.Add(-lifetime / 2)
	}
	// These limits guard against a window that is too late, and against one that is always in the past.
	at = cmpx.Earlier(at, expiry.Add(-lifetime/4))
	return cmpx.Later(at, c.IssuedAt.Add(min(lifetime/10, 10*time.Minute)))
}

// replacementTime returns when c is replaced because of a revocation.
func replacementTime(c *Certificate, revokedAt time.Time) time.Time {
	at := revokedAt.Add(revocationDelay)
	if n := len(c.Replacements); n >= maxReplacementsPerWeek {
		at = cmpx.Later(at, c.Replacements[n-maxReplacementsPerWeek].Add(week))
	}
	return at
}

// situation identifies the circumstances that decide whether an order can succeed. It is caAndCheck, followed by the
// addresses in DNS. It requires a check.
func (in hostInput) situation() string { return in.caAndCheck() + shortHash(in.check.Addresses) }

// caAndCheck identifies the CA, and whether the check passes.
func (in hostInput) caAndCheck() string { return shortHash(in.directory, in.check.Problem == "") }

func shortHash(values ...any) string {
	sum := sha256.Sum256(fmt.Append(nil, values...))
	return hex.EncodeToString(sum[:6])
}

// isNewSituation reports whether something has changed that could make an order succeed where the others have failed:
//
//	no order has failed with this caAndCheck    yes
//	one has failed with these addresses too     no
//	only the addresses are new                  if they were steady before, because those of a CDN change all the time
func (in hostInput) isNewSituation() bool {
	if in.check == nil {
		return false
	}
	isAlike := func(situation string) bool { return strings.HasPrefix(situation, in.caAndCheck()) }
	if in.Attempt == nil || !slices.ContainsFunc(in.Attempt.Tried, isAlike) {
		return true
	}
	tried := in.Attempt.Tried
	if slices.Contains(tried, in.situation()) {
		return false
	}
	recent := tried[max(0, len(tried)-steadyOrders):]
	return !slices.ContainsFunc(recent, func(situation string) bool { return situation != recent[0] })
}

// allowedAt returns when the earlier attempts allow another one:
//
//	there was none                    now
//	a server is ordering              when its lease ends
//	an operator has asked             after the CA's Retry-After
//	the CA was unavailable            after Retry-After, and a minute for each failure
//	an order has failed               after Retry-After, within the hourly limit, and after the backoff unless the
//	                                  situation is new
func (in hostInput) allowedAt() time.Time {
	a := in.Attempt
	switch {
	case a == nil:
		return in.now
	case in.isOrdering():
		return a.At.Add(orderLease)
	case a.Phase == phaseRequested:
		return in.retryAfter()
	case a.Phase == phaseUnavailable:
		return cmpx.Later(in.retryAfter(), in.after(min(time.Duration(a.Failures)*time.Minute, maxUnavailableWait)))
	}
	limit, step := maxFailuresPerHour, max(a.Step, 1)
	// An order is likely to fail while the check does. Such orders are rarer, and leave room for one after the correction.
	isUnlikely := in.check != nil && in.check.Problem != ""
	if isUnlikely {
		limit--
	}
	if isUnlikely && a.Phase == phaseFailed { // An order that was interrupted says nothing about the host.
		step++
	}
	at := in.retryAfter()
	if n := len(a.Recent); n >= limit {
		at = cmpx.Later(at, in.past(a.Recent[n-limit]).Add(time.Hour))
	}
	if in.isNewSituation() {
		return at
	}
	backoff := []time.Duration{time.Minute, 10 * time.Minute, 100 * time.Minute, day}
	return cmpx.Later(at, in.after(backoff[min(step, len(backoff))-1]))
}

// retryAfter returns the time before which this server's CA must not get an order for the host.
func (in hostInput) retryAfter() time.Time {
	if in.Attempt == nil || in.Attempt.Directory != in.directory {
		return time.Time{}
	}
	return in.Attempt.RetryAfter
}

// after returns the end of a wait that began with the last attempt.
func (in hostInput) after(wait time.Duration) time.Time {
	return in.past(in.Attempt.At).Add(in.shortened(wait))
}

// shortened limits a wait to what a short-lived certificate can afford.
func (in hostInput) shortened(wait time.Duration) time.Duration {
	if in.Certificate == nil {
		return wait
	}
	return min(wait, in.Certificate.lifetime()/10)
}

// past returns the time of an event. If that is far in the future, a server's clock was wrong, and the result is the zero
// time so that the event does not block the host until then.
func (in hostInput) past(t time.Time) time.Time {
	if t.Sub(in.now) > time.Hour {
		return time.Time{}
	}
	return t
}

func (in hostInput) isDue() bool { return !in.now.Before(in.dueAt()) }

// isReady reports whether some server should order now. A new name that is not in DNS waits for its record. A name that
// has a certificate does not, because the CA has found it before, and a private zone may hide it from this server.
func (in hostInput) isReady() bool {
	if !in.isDue() || in.check == nil || in.now.Before(in.allowedAt()) {
		return false
	}
	return !in.check.IsNotInDNS || in.Certificate != nil || in.isRequested()
}

// delay returns how long the host must have been ready before the server self orders. servers lists all that take turns.
// They are ranked by rendezvous hashing, and each failure moves the first one to the end.
func (in hostInput) delay(self string, servers []string) time.Duration {
	score := func(server string) []byte {
		sum := sha256.Sum256([]byte(in.Host + " " + server))
		return sum[:]
	}
	ranked := slices.SortedFunc(slices.Values(servers), func(a, b string) int { return bytes.Compare(score(a), score(b)) })
	rank := slices.Index(ranked, self)
	if in.Attempt != nil {
		rank = (rank + len(ranked) - in.Attempt.Failures%len(ranked)) % len(ranked)
	}
	delay := time.Duration(rank) * turnLength
	if in.check.Problem != "" && !in.isRequested() {
		delay += in.shortened(uncheckedDelay)
	}
	return delay
}

// claim returns the attempt with which the server self announces its order.
func (in hostInput) claim(self string) *Attempt {
	a := in.nextAttempt(phaseOrdering, self, in.now)
	if in.isNewSituation() {
		a.Step = 0
	}
	a.Tried = appendLimited(a.Tried, in.situation(), maxSituations)
	a.Step++
	a.Failures++
	a.Recent = appendLimited(a.Recent, a.At, maxFailuresPerHour)
	a.Directory = in.directory
	a.RetryAfter = time.Time{}
	return a
}

// appendLimited returns a new slice with the last elements of list, followed by v.
func appendLimited[T any](list []T, v T, limit int) []T {
	return append(slices.Clone(list[max(0, len(list)-limit+1):]), v)
}
