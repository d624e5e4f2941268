package joinserver

import (
	"crypto/ecdsa"
	"net/http"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// keepsAuthorityUnit is an organizational unit that marks the certificate of a machine with the role eds. A marked
// certificate cannot be used to fetch the CA's key.
//
// Such a machine needs that key only when it joins. Envoy and other processes on the machine use its certificate too,
// so the certificate must not be enough to fetch the key later. But earlier releases delete their copy of the key if a
// renewal lacks it, so they still have to receive it. The first request from a newer release therefore replaces the
// machine's certificate with one that has this mark. Unlike a record in the database, the mark is seen by every EDS
// server at once, and survives a restore.
const keepsAuthorityUnit = "keeps authority"

// authorityGrant decides whether a response includes the CA's key.
type authorityGrant struct {
	sendsCAKey bool   // Whether to send the key, if the machine has the role eds.
	certUnit   string // The organizational unit of any certificate that is issued.
}

// grantAtJoin returns the authorityGrant for a machine that has redeemed an invitation for the given role.
func grantAtJoin(role joinclient.Role, request joinclient.Request) authorityGrant {
	if role == EDS && request.KeepsAuthority {
		return authorityGrant{sendsCAKey: true, certUnit: keepsAuthorityUnit}
	}
	return authorityGrant{sendsCAKey: true}
}

// grantAtRenewal sets req.grant for a renewal. If the machine's certificate still needs the mark, it also sets
// req.keyToCertify, so that a new certificate is issued. Only the role eds is concerned:
//
//	Requester          Certificate   Result
//	an EDS server      its own       gets the CA's key
//	an earlier release unmarked      gets the CA's key
//	an earlier release marked        is rejected
//	a newer release    marked        keeps the mark
//	a newer release    unmarked      gets a marked certificate
func grantAtRenewal(w http.ResponseWriter, r *http.Request, request joinclient.Request, req *requester) error {
	cert := r.TLS.PeerCertificates[0]
	isMarked := slices.Contains(cert.Subject.OrganizationalUnit, keepsAuthorityUnit)
	switch {
	case req.Role != EDS: // Other roles get neither the key nor the mark.
	case req.isServer, !isMarked && !request.KeepsAuthority:
		req.grant.sendsCAKey = true
	case !request.KeepsAuthority:
		// A successful response would make an earlier release delete the machine's copy of the key.
		return problem.Errorf(http.StatusForbidden, "this machine has been upgraded, so its certificate can no longer "+
			"fetch the key of the fleet's CA: renew with the current release of `rollcall join`, and restart any "+
			"rollcall process that still runs an earlier release")
	case isMarked:
		req.grant.certUnit = keepsAuthorityUnit
	default:
		req.grant.certUnit = keepsAuthorityUnit
		// The TLS handshake has proved that the machine has the private key, so no CSR is needed.
		req.keyToCertify, _ = cert.PublicKey.(*ecdsa.PublicKey)
		// Further requests on this connection would present the old certificate, and each would get a new one.
		w.Header().Set("Connection", "close")
	}
	return nil
}
