package joinclient

import (
	"context"
	"crypto/tls"

	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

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
