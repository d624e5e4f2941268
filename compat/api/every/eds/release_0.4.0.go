package everyeds

import (
	"github.com/rollcall-fleet/rollcall/eds"
)

// These uses cover the exports of release 0.4.0 that the other files of this package do not.

var _ eds.AutoHTTPS

func _(x *eds.AutoHTTPS) { var v string = x.Directory; x.Directory = v }
func _(x *eds.AutoHTTPS) { var v string = x.RootsFile; x.RootsFile = v }
func _(x *eds.Options)   { var v eds.AutoHTTPS = x.AutoHTTPS; x.AutoHTTPS = v }
