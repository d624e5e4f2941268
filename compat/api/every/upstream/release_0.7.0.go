package everyupstream

import (
	"github.com/rollcall-fleet/rollcall/upstream"
)

// These uses cover the exports of release 0.7.0 that the other files of this package do not.

var _ func() upstream.Option = upstream.WithMachine
