package observed

import (
	"net/netip"
	"time"
)

// Loss describes the endpoints that one service lost at about the same time.
type Loss struct {
	Since time.Time `json:"Since"` // When the first endpoint went down.
	// Number of endpoints in service before the loss, excluding RemovedAddrs.
	PreviousSize int              `json:"Before"`
	LostAddrs    []netip.AddrPort `json:"Gone"` // Lost endpoints that have not returned.
	// Endpoints removed on purpose since the loss. They are added back to PreviousSize when they return.
	RemovedAddrs []netip.AddrPort `json:"Out"`
	IsMajor      bool             `json:"Part"` // Whether at least a third of the endpoints went down within a minute.
}

// EmptyService says since when a service has had no endpoint in service.
type EmptyService struct {
	Since time.Time `json:"Since"`
	// The service is retired if an operator ran `rollcall retire` at this time or later.
	RetirableSince time.Time `json:"RetirableSince"`
	// HasFailed is true if the service neither shut down normally nor had its list of endpoints removed.
	HasFailed bool `json:"HasFailed,omitempty"`
}
