package api

import (
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/gorilla/mux"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// hostRef is an endpoint (a "host" in the API) as a request refers to it, either by process UUID or by ip:port.
type named struct {
	key   override.Key
	known bool              // Whether a member or a manual list provides the endpoint.
	shown registry.Endpoint // Zero unless the service currently lists the endpoint.
	other []override.Key    // Keys for the same endpoint by its other identifiers.
}

// hostFromPath resolves the endpoint in the request path. A UUID must belong to a known process or have an override. An
// address need not be known, because the endpoint may register later.
func (a *api) hostName(r *http.Request) (named, error) {
	service, err := serviceName(r)
	if err != nil {
		return named{}, err
	}
	text, err := url.PathUnescape(mux.Vars(r)["host"])
	if err != nil {
		return named{}, problemf(http.StatusBadRequest, "host: %v", err)
	}
	return a.resolve(service, text)
}

// alsoParameter is the query parameter that lists more endpoints, separated by commas, to which a dry run applies the
// same change.
const alsoParameter = "also"

// additionalHosts resolves the endpoints in the also parameter.
func (a *api) also(r *http.Request, t terms, service string) (all []named, err error) {
	query := r.URL.Query()
	if !query.Has(alsoParameter) {
		return nil, nil
	}
	if !t.dryRun {
		return nil, problemf(http.StatusBadRequest, "also is for dry runs: want dry_run=true")
	}
	for text := range strings.SplitSeq(query.Get(alsoParameter), ",") {
		n, err := a.resolve(service, text)
		if err != nil {
			return nil, err
		}
		all = append(all, n)
	}
	return all, nil
}

func (a *api) resolve(service, text string) (named, error) {
	snap := a.Registry.Snapshot()
	s, _ := snap.Find(service)
	if id, err := uuid.Parse(text); err == nil {
		return a.process(snap, s, override.Key{Service: service, Endpoint: id.String()}, id)
	}
	addr, err := netip.ParseAddrPort(text)
	if err != nil {
		return named{}, problemf(http.StatusBadRequest, "host %.100q is neither a uuid nor an ip:port", text)
	}
	if err := fleet.CheckAddr(addr); err != nil {
		return named{}, problemf(http.StatusBadRequest, "host: %v", err)
	}
	return address(s, override.Key{Service: service, Endpoint: addr.String()}, addr), nil
}

func (a *api) process(snap *registry.Snapshot, s registry.Service, k override.Key, id uuid.UUID) (named, error) {
	n := named{key: k}
	m, found := snap.Member(id)
	n.known = found && m.Service == k.Service && m.Liveness != fleet.Left
	if j := slices.IndexFunc(s.Endpoints, func(h *registry.Endpoint) bool { return h.ID == id }); j >= 0 {
		n.shown = *s.Endpoints[j]
		n.other = []override.Key{{Service: k.Service, Endpoint: n.shown.Addr.String()}}
	}
	if _, overridden := a.Overrides.Get(k.ID()); !n.known && !overridden {
		if !snap.Settled {
			return n, problemf(http.StatusServiceUnavailable, "gossip has not settled, so it is unknown whether %s exists: ask again", k.Name())
		}
		return n, problemf(http.StatusNotFound, "%s does not exist", k.Name())
	}
	return n, nil
}

func address(s registry.Service, k override.Key, addr netip.AddrPort) named {
	n := named{key: k}
	for _, h := range s.At(addr) {
		if !n.known {
			n.known, n.shown = true, *h
		}
		if h.ID != uuid.Nil {
			n.other = append(n.other, override.Key{Service: k.Service, Endpoint: h.ID.String()})
		}
	}
	return n
}

func (a *api) getHost(w http.ResponseWriter, r *http.Request) error {
	n, err := a.hostName(r)
	if err != nil {
		return err
	}
	if _, overridden := a.Overrides.Get(n.key.ID()); !n.known && !overridden {
		return problemf(http.StatusNotFound, "%s does not exist and has no override", n.key.Name())
	}
	return a.answerHost(w, r, nil)
}

// writeHost responds with the current state of the endpoint in the request path.
func (a *api) answerHost(w http.ResponseWriter, r *http.Request, acked *client.Waited) error {
	n, err := a.hostName(r)
	if err != nil {
		return err
	}
	v, tag := client.HostOverride{Service: n.key.Service, Host: n.key.Endpoint}, ""
	if o, ok := a.Overrides.Get(n.key.ID()); ok {
		v.Override, tag = new(viewOverride(o)), o.Tag()
	}
	s, _ := a.Registry.Snapshot().Find(n.key.Service)
	v.Served, v.Of = s.Count()
	if n.shown.Addr.IsValid() {
		v.Endpoint = new(a.viewHost(s, &n.shown, a.acksOf(r.Context(), s.Name)[s.Name]))
	}
	setTag(w, tag)
	return answer(w, http.StatusOK, waited[client.HostOverride]{v, acked})
}

func (a *api) patchHost(w http.ResponseWriter, r *http.Request) error {
	n, err := a.hostName(r)
	if err != nil {
		return err
	}
	t, err := readTerms(r, time.Time{}, alsoParameter)
	if err != nil {
		return err
	}
	also, err := a.also(r, t, n.key.Service)
	if err != nil {
		return err
	}
	p, err := readPatch(w, r)
	if err != nil {
		return err
	}
	keys := []override.Key{n.key}
	for _, n := range also {
		keys = append(keys, n.key)
	}
	before, _ := a.Registry.Snapshot().Find(n.key.Service)
	made, revision, err := a.patch(r, p, t, t.match.ofOverride(n.known), keys...)
	if err != nil {
		return err
	}
	a.awaitVisible(r, revision)
	return a.answerHost(w, r, a.waitAcked(w, r, t, stored{keys: keys, made: made, before: before, out: p.removes()}))
}

// putOverride stores o, replacing any override with the same key, and waits until the registry has applied it.
func (a *api) put(r *http.Request, o override.Override, t terms, match func(service, overrideTag string) bool) ([]override.Override, error) {
	made, revision, err := a.write(r, t, override.Edit{
		Key: o.Key, Actor: t.actor, Reason: t.reason, IfMatch: match,
		Change: func(override.Override, bool) (override.Override, error) { return o, nil },
	})
	if err != nil {
		return nil, err
	}
	a.logStored(made[0])
	a.awaitVisible(r, revision)
	return made, nil
}

// patchOverrides applies p to the override for each key, and revokes an override if the patch removes its last field.
// The returned revision is 0 if nothing changed. Only dry runs pass more than one key.
func (a *api) patch(r *http.Request, p patch, t terms, match func(service, overrideTag string) bool, keys ...override.Key) ([]override.Override, uint64, error) {
	edits := make([]override.Edit, len(keys))
	for i, k := range keys {
		edits[i] = override.Edit{Key: k, Actor: t.actor, Change: func(cur override.Override, _ bool) (override.Override, error) {
			o, err := p.apply(cur, t.actor, time.Now())
			if err != nil && !errors.Is(err, override.ErrUnchanged) {
				err = problemf(http.StatusBadRequest, "%v", err)
			}
			return o, err
		}}
	}
	edits[0].IfMatch = match
	all, revision, err := a.write(r, t, edits...)
	if err != nil || revision == 0 {
		return all, 0, err
	}
	if made := all[0]; made.Revoked {
		a.logRevoked(made)
	} else {
		a.logStored(made)
	}
	return all, revision, nil
}

// releaseHost revokes an endpoint's overrides under all of its identifiers. If-Match applies only to the identifier in
// the path.
func (a *api) releaseHost(w http.ResponseWriter, r *http.Request) error {
	n, err := a.hostName(r)
	if err != nil {
		return err
	}
	t, err := readTerms(r, time.Time{}, "reason", alsoParameter)
	if err != nil {
		return err
	}
	also, err := a.also(r, t, n.key.Service)
	if err != nil {
		return err
	}
	var keys []override.Key
	for _, n := range append([]named{n}, also...) {
		keys = append(append(keys, n.key), n.other...)
	}
	return a.revoke(w, r, t, t.match.ofOverride(n.known), keys...)
}
