package xds

import (
	"encoding/json"
	"net/http"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// registration describes a service in the format of Envoy's v1 service discovery API.
type registration struct {
	Hosts []registeredHost `json:"hosts"`
}

type registeredHost struct {
	IPAddress string         `json:"ip_address"`
	Port      uint16         `json:"port"`
	Tags      registeredTags `json:"tags"`
}

type registeredTags struct {
	AZ     string `json:"az"`
	Canary bool   `json:"canary"`
	Weight uint32 `json:"load_balancing_weight"`
}

// ServeRegistration handles GET /v1/registration/{service}. It responds with 200 and the service's endpoints, which are
// empty for an unknown or a protected service, or with 503 until the gossip pool has settled. Weights are not scaled, although
// the v1 API defines them as 1 to 100 (Envoy 1.8, api-v1/cluster_manager/sds).
func (s *Server) ServeRegistration(w http.ResponseWriter, r *http.Request, service string) {
	id, err := s.certificateID(r.TLS)
	if err != nil {
		writeError(w, http.StatusUnauthorized, err)
		return
	}
	if err := s.authorize(id, []string{service}); err != nil {
		writeError(w, http.StatusForbidden, err)
		return
	}
	endpoints, ready := s.cache.Endpoints(service)
	s.logger.Debug("registration request", "peer", r.RemoteAddr, "service", sanitize.Shorten(service, ledger.MaxNode))
	if !ready {
		writeError(w, http.StatusServiceUnavailable, errNotSettled)
		return
	}
	writeJSON(w, func() ([][]byte, error) {
		b, err := json.Marshal(newRegistration(endpoints))
		return [][]byte{b}, err
	})
}

func newRegistration(endpoints []assignment.Endpoint) registration {
	reg := registration{Hosts: []registeredHost{}}
	for _, ep := range endpoints {
		reg.Hosts = append(reg.Hosts, registeredHost{
			IPAddress: ep.Addr.Addr().String(), Port: ep.Addr.Port(),
			Tags: registeredTags{AZ: ep.Locality.Zone, Canary: ep.Canary, Weight: ep.Weight},
		})
	}
	return reg
}
