package upstream

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// WithHTTPSettings declares how Envoy proxies the service's requests, for example:
//
//	upstream.WithHTTPSettings(fleet.HTTPSettings{StripPrefix: "true", RequestTimeout: "2m", RetryOn: "502,503"})
//
// The values are written as in the flags of rollcall run. If the endpoints of a service disagree, the majority decides,
// except that one endpoint is enough to make the service internal, or to require a login.
func WithHTTPSettings(settings fleet.HTTPSettings) Option {
	return func(o *options) { o.settings = settings }
}

// parseSettings validates the argument of WithHTTPSettings, and returns the form that is announced.
func parseSettings(given fleet.HTTPSettings) (declared fleet.HTTPSettings, err error) {
	for _, setting := range fleet.AllHTTPSettings() {
		if err := setting.Declare(&declared, setting.Effective(given)); err != nil {
			return declared, fmt.Errorf("%s: %w", setting.Name, err)
		}
	}
	return declared, nil
}
