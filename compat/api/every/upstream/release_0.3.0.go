package everyupstream

import (
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/upstream"
	"net/netip"
)

// These uses cover the exports of release 0.3.0 that the other files of this package do not.

var _ interface{ ReportCrashes(c *fleet.Crashes) error } = new(upstream.Registration)

func _(x *upstream.Status) { var v []netip.AddrPort = x.Unlinked; x.Unlinked = v }

var _ func(path string) upstream.Option = upstream.WithEDSKeyFile
var _ func(settings fleet.HTTPSettings) upstream.Option = upstream.WithHTTPSettings
