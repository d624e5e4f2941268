package everyeds

import (
	"github.com/rollcall-fleet/rollcall/eds"
)

// These uses cover the exports of release 0.5.0 that the other files of this package do not.

func _(x *eds.Options) { var v bool = x.NoSiteChecks; x.NoSiteChecks = v }
