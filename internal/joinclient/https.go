package joinclient

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// GainHTTPS redeems an invitation on a machine that has already joined. That allows the machine to receive the sites'
// private keys, and changes nothing in the directory. If the invitation does not grant that permission or is for another
// fleet, it stays unused and the error is ErrJoined.
func (d Dir) GainHTTPS(ctx context.Context, server, token string) error {
	invitation, err := ParseInvitation(token)
	if err != nil {
		return err
	}
	server, err = apiAddress(server)
	if err != nil {
		return err
	}
	authorities, _ := certs.Read(d.path(caFile)) // Without them, the invitation counts as another fleet's.
	if !slices.ContainsFunc(authorities, func(c *x509.Certificate) bool { return invitation.Trusts(c.Raw) }) {
		return ErrJoined
	}
	settings, err := d.Settings()
	if err != nil {
		return err
	}
	r := &renewer{dir: d, transport: d.transport(settings.sourceAddress(hostos.From(ctx)))}
	defer r.close()
	answer, err := r.send(ctx, server, Request{Secret: base64.RawURLEncoding.EncodeToString(invitation.Secret[:])})
	if err == nil && !answer.GrantsHTTPS {
		return ErrJoined
	}
	return err
}

// Dial connects to an EDS server's API with the machine's current certificate.
func (d Dir) Dial(ctx context.Context, server string) (*tls.Conn, error) {
	settings, err := d.Settings()
	if err != nil {
		return nil, err
	}
	conn, err := d.transport(settings.sourceAddress(hostos.From(ctx))).DialTLSContext(ctx, "tcp", server)
	if err != nil {
		return nil, err
	}
	return conn.(*tls.Conn), nil
}
