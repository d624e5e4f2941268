package sitecerts

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	maxErrorLen  = 1500     // In bytes. The error for a paused name ends with a long link, which lifts the pause.
	maxChainSize = 64 << 10 // In bytes.
	// maxClockSkew is how far a new certificate's start may be ahead of this server's clock.
	maxClockSkew = 5 * time.Minute

	windowTimeout = 30 * time.Second
	// The limits on the time between two requests for a certificate's renewal window.
	minWindowInterval = time.Minute
	maxWindowInterval = 6 * time.Hour
)

// CA issues certificates. Its methods must be safe for concurrent use.
type CA interface {
	// Order returns the PEM chain of a new certificate for host and key. replaces may be nil. The error may be a *CAError.
	Order(ctx context.Context, host string, key crypto.Signer, replaces *x509.Certificate) (chain []byte, err error)
	// RenewalWindow returns when the CA suggests to renew leaf, and when to ask again. Each may be zero.
	RenewalWindow(ctx context.Context, leaf *x509.Certificate) (w Window, askAgain time.Time, err error)
}

// CAError is a failed order, with what the CA has said about the next one.
type CAError struct {
	Err           error
	IsUnavailable bool      // The fault does not lie with the host, and the CA has issued nothing.
	RetryAfter    time.Time // Zero if the CA has given no time.
}

func (e *CAError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *CAError) Unwrap() error { return e.Err }

// startOrder orders a certificate in the background, unless too many orders are running. The caller must hold mu.
func (m *Manager) startOrder(ctx context.Context, in hostInput, state *hostState) {
	if state.isOrdering {
		return
	}
	state.isOrdering = m.orders.TryGo(func() error {
		m.order(ctx, in)
		m.mu.Lock()
		defer m.mu.Unlock()
		state.isOrdering = false
		return nil
	})
}

// order claims the host, orders its certificate unless another server was quicker, and records the outcome.
func (m *Manager) order(ctx context.Context, in hostInput) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	claim := in.claim(m.opts.Self)
	m.store.merge(Record{Host: in.Host, Attempt: claim})
	m.flush()
	m.pullFrom(ctx, m.respondingPeers())
	// The pull replaces the claim if another server has claimed the host first, or already has the certificate.
	if m.store.get(in.Host).Attempt != claim {
		return
	}
	certificate, err := m.obtain(ctx, in)
	if err != nil {
		failure := in.failure(claim, err, time.Now())
		m.store.merge(Record{Host: in.Host, Attempt: failure})
		m.opts.Logger.Warn("cannot get a certificate", "host", in.Host, "failures", failure.Failures, "err", failure.Error)
	} else {
		m.store.merge(Record{Host: in.Host, Certificate: certificate})
		m.opts.Logger.Info("certificate issued", "host", in.Host, "expires", certificate.leaf.NotAfter)
	}
	m.flush()
}

// obtain gets a certificate for a new key from the CA.
func (m *Manager) obtain(ctx context.Context, in hostInput) (*Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	var replaces *x509.Certificate
	if in.Certificate != nil && in.Certificate.Directory == in.directory {
		replaces = in.Certificate.leaf
	}
	chain, err := m.opts.CA.Order(ctx, in.Host, key, replaces)
	if err != nil {
		return nil, err
	}
	certificate, err := in.successor(chain, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), time.Now())
	if err != nil {
		return nil, fmt.Errorf("the CA has sent a certificate that cannot be used: %w", err)
	}
	return certificate, nil
}

// successor returns the host's next certificate, or an error if Envoy should not present it. A CA that gives two servers
// the same order sends one of them a certificate for the other's key.
func (in hostInput) successor(chainPEM, keyPEM []byte, now time.Time) (*Certificate, error) {
	if len(chainPEM) > maxChainSize {
		return nil, fmt.Errorf("it has %d bytes", len(chainPEM))
	}
	// The new certificate must supersede the old one even if a clock is wrong.
	issuedAt := cmpx.Later(now.UTC(), in.Certificate.issuedAt().Add(time.Millisecond))
	c := &Certificate{
		Host:            in.Host,
		Chain:           string(chainPEM),
		Key:             string(keyPEM),
		IssuedAt:        issuedAt,
		Directory:       in.directory,
		AfterRevocation: in.lastRevocation,
	}
	chain, err := c.Parse()
	if err != nil {
		return nil, err
	}
	c.leaf = chain[0]
	if !c.isValid(now) || c.leaf.NotBefore.Sub(now) > maxClockSkew {
		return nil, fmt.Errorf("it is valid from %s to %s: check this server's clock",
			formatTime(c.leaf.NotBefore), formatTime(c.leaf.NotAfter))
	}
	for i, issuer := range chain[1:] {
		if err := chain[i].CheckSignatureFrom(issuer); err != nil {
			return nil, fmt.Errorf("its chain is broken: %w", err)
		}
	}
	if in.Certificate != nil {
		c.Replacements = in.Certificate.Replacements
	}
	if in.isExposed() {
		c.Replacements = appendLimited(c.Replacements, now.UTC(), maxReplacementsPerWeek)
	}
	return c, nil
}

// failure returns the attempt that records why the order announced by claim has failed.
func (in hostInput) failure(claim *Attempt, err error, now time.Time) *Attempt {
	a := Record{Attempt: claim}.nextAttempt(phaseFailed, claim.Server, now)
	a.Error = sanitize.Clip(sanitize.Line(err.Error()), maxErrorLen)
	fromCA, ok := errors.AsType[*CAError](err)
	if !ok {
		return a
	}
	a.RetryAfter = cmpx.Earlier(fromCA.RetryAfter, now.Add(maxRetryAfter)).UTC()
	if fromCA.IsUnavailable {
		// Take back what the claim has charged to the backoff and to the hourly limit.
		before := in.nextAttempt(phaseUnavailable, claim.Server, now)
		a.Phase = phaseUnavailable
		a.Step = before.Step
		a.Recent = before.Recent
		a.Tried = before.Tried
	}
	return a
}

// startWindowFetch asks the CA when to renew the host's certificate, if it is time to ask. This is how a CA announces that
// it will revoke a certificate early. The caller must hold mu.
func (m *Manager) startWindowFetch(ctx context.Context, in hostInput, state *hostState) {
	c := in.Certificate
	if !c.isValid(in.now) || c.Directory != in.directory || state.isFetchingWindow {
		return
	}
	if state.windowOf == c && in.now.Before(state.nextWindowAt) {
		return
	}
	state.isFetchingWindow = m.windows.TryGo(func() error {
		ctx, cancel := context.WithTimeout(ctx, windowTimeout)
		defer cancel()
		window, askAgain, err := m.opts.CA.RenewalWindow(ctx, c.leaf)
		if err != nil {
			m.opts.Logger.Debug("cannot ask the CA when to renew", "host", in.Host, "err", err)
			window = in.window
		}
		if askAgain.IsZero() {
			askAgain = in.now.Add(c.lifetime() / 20)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		state.isFetchingWindow = false
		state.window = window
		state.windowOf = c
		state.nextWindowAt = in.now.Add(min(max(askAgain.Sub(in.now), minWindowInterval), maxWindowInterval))
		return nil
	})
}
