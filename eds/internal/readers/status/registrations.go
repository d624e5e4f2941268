package status

import (
	"net/netip"
	"time"
)

// RejectedRegistration is a request to register that this server answered with an error.
type RejectedRegistration struct {
	Service     string     // Empty if the request did not contain a name.
	Sender      netip.Addr // The machine that sent the request.
	Reason      string
	Since, Last time.Time // The times of the first and the latest rejection.
}

// ReplacedService is a service that was still running when another service registered its address.
type ReplacedService struct {
	Addr                 netip.AddrPort
	Service, Replacement string
	Since                time.Time
}
