package status

import (
	"fmt"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// roundDuration rounds d to a precision that is useful to a human reader.
func roundDuration(d time.Duration) time.Duration {
	switch {
	case d < time.Second:
		return d.Round(time.Millisecond)
	case d < time.Hour:
		return d.Round(time.Second)
	default:
		return d.Round(time.Minute)
	}
}

// shellQuote makes a service name safe to paste into a shell command. Members choose their own service names, so the
// names are untrusted. A name that needs quotes also gets "--" in front, so that it cannot be read as a flag. No flag
// can follow it then.
func shellQuote(name string) string {
	if !strings.HasPrefix(name, "-") && shellword.Quote(name) == name {
		return name
	}
	return "-- " + shellword.QuoteAlways(name)
}

// joinFirst lists up to limit items, and counts the rest.
func joinFirst(limit int, items []string) string {
	if len(items) <= limit {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:limit], ", "), len(items)-limit)
}
