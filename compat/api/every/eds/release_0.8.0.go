package everyeds

import (
	"github.com/rollcall-fleet/rollcall/eds"
)

// These uses cover the exports of release 0.8.0 that the other files of this package do not.

func _(x *eds.Machines) { var v string = x.Dir; x.Dir = v }
