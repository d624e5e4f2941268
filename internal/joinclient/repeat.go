package joinclient

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// JoinAgain presents an invitation on a machine that has already joined, and changes nothing in the directory. It
// succeeds if a server accepts the machine's certificate, and the invitation either offers nothing new or allows the
// machine to receive the sites' private keys. Any other invitation stays unused, and the error is ErrJoined.
func (d Dir) JoinAgain(ctx context.Context, o Options) (Report, error) {
	invitation, err := ParseInvitation(o.Token)
	if err != nil {
		return Report{}, err
	}
	server, err := apiAddress(o.Server)
	if err != nil {
		return Report{}, err
	}
	authorities, _ := certs.Read(d.path(caFile)) // Without them, the invitation counts as another fleet's.
	if !slices.ContainsFunc(authorities, func(c *x509.Certificate) bool { return invitation.Trusts(c.Raw) }) {
		return Report{}, ErrJoined
	}
	settings, err := d.Settings()
	if err != nil {
		return Report{}, err
	}
	r := &renewer{dir: d, transport: d.transport(settings.sourceAddress(hostos.From(ctx)))}
	defer r.close()
	request := Request{Secret: base64.RawURLEncoding.EncodeToString(invitation.Secret[:]), Name: o.Name}
	answer, err := r.send(ctx, server, request)
	if errors.Is(err, errNoResponse) { // The server that created the invitation may have been replaced since.
		if other, otherErr := r.ask(ctx, settings.APIs(), request); otherErr == nil && other.IsRedundant {
			answer, err = other, nil
		}
	}
	switch {
	case err != nil:
		return Report{}, err
	case answer.IsRedundant:
		answer.GrantsHTTPS = false // The machine had the permission before.
		if err := d.checkUnchanged(settings, o); err != nil {
			return Report{}, err
		}
	case !answer.GrantsHTTPS:
		return Report{}, ErrJoined
	}
	return answer.report(answer.server, settings.Address().String()), nil
}

// checkUnchanged returns an error if o specifies an address or location that the machine does not have.
func (d Dir) checkUnchanged(settings Settings, o Options) error {
	book, err := d.addressBook()
	if err != nil {
		return err
	}
	location, err := d.Location()
	if err != nil {
		return err
	}
	const advice = "run `rollcall join` with only that flag to change it"
	switch {
	case o.Address.IsValid() && o.Address != settings.Address():
		return fmt.Errorf("this machine has already joined with the --address %s: %s", settings.Address(), advice)
	case o.PublicIP.IsValid() && o.PublicIP != book.PublicIP:
		return errors.New("this machine has already joined with another --public-ip: " + advice)
	case o.Location != (Location{}) && o.Location != location:
		return errors.New("this machine has already joined with another --region or --zone: " + advice)
	}
	return nil
}
