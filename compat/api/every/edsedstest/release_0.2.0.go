package everyedstest

import (
	"crypto/x509"
	"github.com/rollcall-fleet/rollcall/eds/edstest"
	"net/http"
)

// These uses cover the exports of release 0.2.0 that the other files of this package do not.

var _ interface{ Certificate() *x509.Certificate } = *new(edstest.Server)
var _ interface{ Client() *http.Client } = *new(edstest.Server)
var _ interface{ Close() } = *new(edstest.Server)
var _ interface{ CloseClientConnections() } = *new(edstest.Server)
var _ = (*edstest.Server).Locked
var _ interface{ Start() } = *new(edstest.Server)
var _ interface{ StartTLS() } = *new(edstest.Server)
