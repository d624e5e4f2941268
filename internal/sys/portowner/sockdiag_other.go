//go:build !linux

package portowner

import (
	"errors"
	"net/netip"
)

func listenerCgroup(netip.AddrPort) (uint64, error) { return 0, errors.ErrUnsupported }
