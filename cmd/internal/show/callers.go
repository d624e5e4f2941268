package show

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
)

// callerHeaders returns the headers of the columns that say what callers got, or nil if no service has such figures.
func callerHeaders(services map[string]client.Service) []string {
	for _, s := range services {
		if s.Callers != nil {
			return []string{"REQ/MIN", "5XX", "UNANSWERED", "P50", "P95"}
		}
	}
	return nil
}

// callerCells returns the cells below callerHeaders. c may be nil.
func callerCells(c *client.Callers) []string {
	if c == nil {
		return []string{"-", "-", "-", "-", "-"}
	}
	return []string{
		requestsPerMinute(c), fmt.Sprint(c.ServerErrors), fmt.Sprint(c.Unanswered),
		estimatedLatency(c.MedianMillis), estimatedLatency(c.P95Millis),
	}
}

// requestsPerMinute extrapolates from the time for which the EDS server has reports.
func requestsPerMinute(c *client.Callers) string {
	switch {
	case c.Partial == nil:
		return fmt.Sprint(c.Requests)
	case c.Partial.Seconds <= 0:
		return "-"
	}
	return fmt.Sprintf("~%.0f", float64(c.Partial.Requests)*60/float64(c.Partial.Seconds))
}

func estimatedLatency(millis float64) string {
	switch {
	case millis == 0:
		return "-"
	case millis < 1:
		return "<1ms"
	case millis < 1000:
		return fmt.Sprintf("~%.0fms", millis)
	}
	return fmt.Sprintf("~%.1fs", millis/1000)
}
