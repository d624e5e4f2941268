package api

import (
	"net/http"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

func viewClient(c ledger.Envoy) client.Follower {
	v := client.Follower{
		Node:        sanitize.Name(c.Node),
		Region:      sanitize.Clean(c.Locality.Region),
		Zone:        sanitize.Clean(c.Locality.Zone),
		Transport:   c.Transport,
		Streams:     c.Streams,
		Peer:        c.Peer,
		Connected:   c.Connected,
		Seen:        c.Seen,
		Services:    make([]client.Followed, 0, len(c.Services)),
		CertExpired: c.CertExpired,
	}
	for _, s := range c.Services {
		v.Services = append(v.Services, client.Followed{
			Name:        sanitize.Shorten(s.Name, ledger.MaxNode),
			Sent:        s.Sent,
			Acked:       s.Acked,
			BehindSince: s.BehindSince,
			Denied:      s.Denied,
		})
	}
	for _, k := range c.Kinds {
		v.Resources = append(v.Resources, client.Received{
			Type:        k.Name,
			Sent:        k.Sent,
			Acked:       k.Acked,
			Refused:     k.Refused,
			Reason:      k.Reason,
			BehindSince: k.BehindSince,
		})
	}
	if c.NACK != nil {
		v.NACK = new(client.NACK(*c.NACK))
	}
	return v
}

// listClients handles GET /clients. It merges the streams of each Envoy into one entry, and includes clients of the
// Consul API.
func (a *apiHandler) listClients(w http.ResponseWriter, r *http.Request) error {
	query, err := readQuery(r, "node", "service")
	if err != nil {
		return err
	}
	clients := a.Clients()
	if a.Consul != nil {
		clients = slices.Concat(clients, a.Consul.Clients())
	}
	views := make([]client.Follower, 0)
	for _, e := range ledger.Envoys(clients) {
		isRequested := func(s ledger.Progress) bool { return s.Name == query.Get("service") }
		if query.Has("node") && sanitize.Name(e.Node) != query.Get("node") ||
			query.Has("service") && !slices.ContainsFunc(e.Services, isRequested) {
			continue
		}
		views = append(views, viewClient(e))
	}
	return writeJSON(w, http.StatusOK, map[string]any{"clients": views})
}
