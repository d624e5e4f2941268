package show

import (
	"fmt"
	"strconv"

	"github.com/rollcall-fleet/rollcall/client"
)

var loadHeaders = []string{"REQ/S", "FAILED", "IN FLIGHT"}

// load has the cells below loadHeaders.
func load(l *client.Load) []string {
	if l == nil {
		return make([]string, len(loadHeaders))
	}
	return []string{figure(l.Requests), share(*l), strconv.FormatUint(l.InFlight, 10)}
}

// share is how much of the requests fail.
func share(l client.Load) string {
	if l.Requests == 0 {
		return ""
	}
	return figure(100*l.Failed/l.Requests) + "%"
}

// figure writes a number with about three digits.
func figure(n float64) string {
	if n >= 10 {
		return strconv.FormatFloat(n, 'f', 0, 64)
	}
	return strconv.FormatFloat(n, 'g', 2, 64)
}

// requests describes a load in words.
func requests(l client.Load) string {
	said := figure(l.Requests) + " a second"
	if l.Failed > 0 {
		said += ", " + share(l) + " fail"
	}
	return said + fmt.Sprintf(", %d in flight", l.InFlight)
}
