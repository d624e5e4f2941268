package show

import (
	"fmt"
	"strconv"

	"github.com/rollcall-fleet/rollcall/client"
)

var loadHeaders = []string{"REQ/S", "FAILED ATTEMPTS", "IN FLIGHT"}

// loadCells returns the cells for the columns in loadHeaders. They are empty if l is nil.
func loadCells(l *client.Load) []string {
	if l == nil {
		return make([]string, len(loadHeaders))
	}
	return []string{formatNumber(l.Requests), errorRate(*l), strconv.FormatUint(l.InFlight, 10)}
}

// errorRate formats the percentage of attempts that fail, or returns "" if there are none. Clients report attempts,
// so it includes those that a retry has saved.
func errorRate(l client.Load) string {
	if l.Requests == 0 {
		return ""
	}
	return formatNumber(100*l.Failed/l.Requests) + "%"
}

// formatNumber formats n as a whole number if it is at least 10, and with two significant digits otherwise.
func formatNumber(n float64) string {
	if n >= 10 {
		return strconv.FormatFloat(n, 'f', 0, 64)
	}
	return strconv.FormatFloat(n, 'g', 2, 64)
}

// describeLoad describes the request rate, the error rate and the requests in flight.
func describeLoad(l client.Load) string {
	text := formatNumber(l.Requests) + " a second"
	if l.Failed > 0 {
		text += ", " + errorRate(l) + " failed attempts"
	}
	return text + fmt.Sprintf(", %d in flight", l.InFlight)
}
