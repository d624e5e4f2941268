package show

import (
	"fmt"
	"strconv"

	"github.com/rollcall-fleet/rollcall/client"
)

var loadHeaders = []string{"REQ/S", "FAILED", "IN FLIGHT"}

// loadCells returns the cells for the columns in loadHeaders. They are empty if l is nil.
func load(l *client.Load) []string {
	if l == nil {
		return make([]string, len(loadHeaders))
	}
	return []string{figure(l.Requests), share(*l), strconv.FormatUint(l.InFlight, 10)}
}

// errorRate formats the percentage of requests that fail, or returns "" if there are no requests.
func share(l client.Load) string {
	if l.Requests == 0 {
		return ""
	}
	return figure(100*l.Failed/l.Requests) + "%"
}

// formatNumber formats n as a whole number if it is at least 10, and with two significant digits otherwise.
func figure(n float64) string {
	if n >= 10 {
		return strconv.FormatFloat(n, 'f', 0, 64)
	}
	return strconv.FormatFloat(n, 'g', 2, 64)
}

// describeLoad describes the request rate, the error rate and the requests in flight.
func requests(l client.Load) string {
	said := figure(l.Requests) + " a second"
	if l.Failed > 0 {
		said += ", " + share(l) + " fail"
	}
	return said + fmt.Sprintf(", %d in flight", l.InFlight)
}
