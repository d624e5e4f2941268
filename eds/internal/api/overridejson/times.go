package overridejson

import (
	"fmt"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// ParseTime parses an RFC 3339 time. It accepts a space in place of the T, as Python and "date --rfc-3339" write it.
func ParseTime(text string) (time.Time, error) {
	return time.Parse(time.RFC3339, strings.Replace(text, " ", "T", 1))
}

// ParseDuration parses an override's lifetime. Its errors are meant to follow the name of the field.
func ParseDuration(text string) (time.Duration, error) {
	d, err := userinput.Duration(text)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("is %.60q: want a duration such as 30m, 1h30m or 7d", text)
	}
	if d == 0 || d > override.MaxDuration {
		return 0, fmt.Errorf("is %.60q: want more than 0 and at most %dd", text, override.MaxDuration/(24*time.Hour))
	}
	return d, nil
}
