package joinserver

import (
	"encoding/base64"
	"errors"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
)

// This file decides who may receive the private keys of the sites' automatic certificates. A site is a host name that
// the fleet's Envoys serve over HTTPS.

// MayHaveSiteKeys reports whether the machine is allowed the sites' keys, or was until it was revoked.
func (m Machine) MayHaveSiteKeys() bool { return m.HTTPS || m.Role == EDS }

// LastSiteKeysRevocation returns when a machine that may have the sites' keys was last revoked, or the zero time.
func (r *Roster) LastSiteKeysRevocation() (last time.Time) {
	for _, m := range r.revoked {
		if m.MayHaveSiteKeys() && m.RevokedAt.After(last) {
			last = m.RevokedAt
		}
	}
	return last
}

// AuthorizeSiteKeys returns an error unless the sender of r may receive the sites' keys. isServer is true if the sender is
// another EDS server, as opposed to a process on a machine.
func (h *Handler) AuthorizeSiteKeys(r *http.Request) (isServer bool, err error) {
	if CallerKey(r) == "" || r.Header.Get("Authorization") != "" || !sitekeys.IsBound(r) {
		return false, problem.Errorf(http.StatusForbidden,
			"the sites' keys are sent only to `rollcall envoy run --https` and to EDS servers, never for a token or through a proxy")
	}
	certified, isServer, ok := machineFromCert(r.TLS.PeerCertificates[0])
	if !ok {
		return false, problem.Errorf(http.StatusForbidden, "the certificate does not belong to a joined machine")
	}
	// A server that has just started may have missed a revocation.
	if err := h.awaitFirstSync(); err != nil {
		return false, err
	}
	if isServer {
		if certified.Address, err = sender.Address(r); err == nil {
			_, err = h.machinesOfServer(certified)
		}
		return true, err
	}
	if h.Store.machine(certified.Key).isKnownOnlyByCertificate() {
		if err := h.checkRevocationsKnown(); err != nil {
			return false, err
		}
	}
	switch m := h.Store.machine(certified.Key); {
	case m.IsRevoked():
		return false, problem.Errorf(http.StatusForbidden, "%v", errRevoked)
	case !m.MayHaveSiteKeys() || m.hasLeft():
		return false, problem.Errorf(http.StatusForbidden, "%s may not receive the sites' keys: run `rollcall invite --https` "+
			"on an EDS server, and the command that it prints on %[1]s", certified.Name)
	}
	return false, nil
}

// grantHTTPS lets a machine that has already joined redeem an invitation with the permission HTTPS, and returns its
// record. The machine keeps its role. Any other invitation is left unused, and granted is then false.
func (h *Handler) grantHTTPS(m Machine, encodedSecret string) (_ Machine, granted bool, err error) {
	secret, err := base64.RawURLEncoding.DecodeString(encodedSecret)
	if err != nil || !h.Store.isHTTPSInvitation(secret) {
		return m, false, nil
	}
	if m.HTTPS { // The invitation stays unused, because another machine may need it.
		return m, true, nil
	}
	invitation, _, err := h.Store.Redeem(secret, Use{Key: m.Key, Name: m.Name, Address: m.Address, At: time.Now().UTC()})
	if rejection, ok := errors.AsType[RejectedError](err); ok {
		return m, false, problem.Errorf(http.StatusForbidden, "%s", rejection)
	}
	if err == nil {
		m.HTTPS = true
		m, err = h.Store.Upsert(m)
	}
	if err != nil {
		return m, false, withStatusIfFull(err)
	}
	h.Logger.Info("machine may receive the sites' keys", "name", m.Name, "invitation", invitation.ID)
	return m, true, nil
}

func (s *Store) isHTTPSInvitation(secret []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.invitations[hashSecret(secret)].HTTPS
}
