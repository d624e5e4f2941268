package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// hasServed returns a condition that holds while a service has one endpoint, which is in service or not.
func hasServed(api *localfleet.API, service string, served bool) func(context.Context) error {
	return func(ctx context.Context) error {
		s, err := api.Service(ctx, service)
		if err == nil && (len(s.Hosts) != 1 || s.Hosts[0].Served != served) {
			err = fmt.Errorf("the endpoints of %s are %+v, want one with served=%t", service, s.Hosts, served)
		}
		return err
	}
}

// responds returns a condition that holds while the response to a GET request contains want.
func responds(api *localfleet.API, path, want string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, body, err := api.Do(ctx, http.MethodGet, path, "")
		if err == nil && !strings.Contains(body, want) {
			err = fmt.Errorf("%s lacks %s: %s", path, want, body)
		}
		return err
	}
}
