package api

import "net/http"

// serveV1Registration handles Envoy's v1 service discovery path, which lists a service's endpoints. Envoy calls that
// list a registration, but the request registers nothing.
func (a *apiHandler) serveV1Registration(w http.ResponseWriter, r *http.Request) error {
	name, err := serviceName(r)
	if err != nil {
		return err
	}
	a.Discovery.ServeRegistration(w, r, name)
	return nil
}
