package overridejson

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// LowerCanary converts the selector's value for the canary tag to lower case. It is the only value that is a keyword.
func LowerCanary(s override.Selection) {
	const name = override.WithTag + "canary"
	if value, ok := s[name]; ok {
		s[name] = strings.ToLower(value)
	}
}
