package api

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

const (
	// maxRejectedServices limits how many services are listed whose members were all rejected, because any member can
	// make up a service name.
	maxRejectedServices = 1000

	maxPageHosts = 10_000 // The largest allowed value of the limit parameter.
)

// listServices handles GET /edsservice. It returns all services, or one page of them in name order. A page contains
// only whole services, and ends with the service that brings it to limit endpoints.
func (a *apiHandler) listServices(w http.ResponseWriter, r *http.Request) error {
	query, err := readQuery(r, "limit", "after")
	if err != nil {
		return err
	}
	limit := 0
	if query.Has("limit") {
		if limit, err = strconv.Atoi(query.Get("limit")); err != nil || limit < 1 || limit > maxPageHosts {
			return problemf(http.StatusBadRequest, "limit is %.60q: want 1 to %d hosts", query.Get("limit"), maxPageHosts)
		}
	}
	snap := a.Registry.Snapshot()
	markUnsettled(w, snap)
	refusals := snap.Refusals()
	list := allServices(snap, refusals)
	list = list[sort.Search(len(list), func(i int) bool { return list[i].Name > query.Get("after") }):]
	if n := pageLength(list, limit); n < len(list) {
		next := url.Values{"limit": {strconv.Itoa(limit)}, "after": {list[n-1].Name}}
		w.Header().Set("Link", fmt.Sprintf(`<edsservice?%s>; rel="next"`, next.Encode()))
		list = list[:n]
	}
	names := make([]string, len(list))
	for i, s := range list {
		names[i] = s.Name
	}
	views, acks := make(map[string]client.Service, len(list)), a.collectAcks(r.Context(), names...)
	noneCanHold := a.newLocalHoldCheck()
	for _, s := range list {
		views[s.Name] = a.viewService(*s, refusals, acks[s.Name], noneCanHold)
	}
	return writeJSON(w, http.StatusOK, views)
}

// allServices returns the services in snap, plus those whose members were all rejected, sorted by name.
func allServices(snap *registry.Snapshot, refusals map[string]registry.Refusal) []*registry.Service {
	var rejected []*registry.Service
	for name := range refusals {
		if _, known := snap.Find(name); !known {
			rejected = append(rejected, new(emptyService(name)))
		}
	}
	byName := func(a, b *registry.Service) int { return strings.Compare(a.Name, b.Name) }
	slices.SortFunc(rejected, byName)
	list := slices.Concat(snap.Services, rejected[:min(len(rejected), maxRejectedServices)])
	slices.SortFunc(list, byName)
	return list
}

// pageLength returns how many services of list belong on the first page. A limit of 0 means all. An empty service
// counts as one endpoint.
func pageLength(list []*registry.Service, limit int) int {
	hosts := 0
	for i, s := range list {
		if hosts += max(1, len(s.Endpoints)); hosts >= limit && limit > 0 {
			return i + 1
		}
	}
	return len(list)
}
