package joinserver

import (
	"crypto/ecdsa"
	"net/http"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// keepsAuthorityUnit is an organizational unit that marks the certificate of a machine with the role eds.
//
// Such a machine gets the CA's key only when it joins. Envoy and other processes on the machine use its certificate too,
// so the certificate must not be enough to fetch the key later. A 0.10.0 server still sends the key in exchange for an
// unmarked certificate, which a machine directory of 0.2.0 has, so the first renewal replaces that certificate.
const keepsAuthorityUnit = "keeps authority"

// authorityGrant decides whether a response includes the CA's key.
type authorityGrant struct {
	sendsCAKey bool   // Whether to send the key.
	certUnit   string // The organizational unit of any certificate that is issued.
}

// grantAtJoin returns the authorityGrant for a machine that has redeemed an invitation for the given role.
func grantAtJoin(role joinclient.Role) authorityGrant {
	if role == EDS {
		return authorityGrant{sendsCAKey: true, certUnit: keepsAuthorityUnit}
	}
	return authorityGrant{}
}

// grantAtRenewal sets req.grant for a renewal. If the machine's certificate still needs the mark, it also sets
// req.keyToCertify, so that a new certificate is issued. Only the role eds is concerned:
//
//	Requester                              Certificate   Result
//	an EDS server                          its own       gets the CA's key
//	one without Request.KeepsAuthority     any           is rejected
//	any other                              marked        keeps the mark
//	any other                              unmarked      gets a marked certificate
func grantAtRenewal(w http.ResponseWriter, r *http.Request, request joinclient.Request, req *requester) error {
	cert := r.TLS.PeerCertificates[0]
	isMarked := slices.Contains(cert.Subject.OrganizationalUnit, keepsAuthorityUnit)
	switch {
	case req.Role != EDS: // Other roles get neither the key nor the mark.
	case req.isServer:
		req.grant.sendsCAKey = true
	case !request.KeepsAuthority:
		return problem.Errorf(http.StatusForbidden, "a machine's certificate cannot fetch the key of the fleet's CA: "+
			"upgrade rollcall on this machine, restart its processes, and renew with `rollcall join`")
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
