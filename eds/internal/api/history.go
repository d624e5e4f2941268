package api

import (
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/history"
)

// Limits on the number of entries that GET /history returns.
const (
	defaultHistoryLimit = 100
	maxHistoryLimit     = 10_000
)

func (a *apiHandler) listHistory(w http.ResponseWriter, r *http.Request) error {
	q, err := readHistoryQuery(r)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, map[string]any{"history": a.History(q)})
}

func readHistoryQuery(r *http.Request) (q history.Query, err error) {
	query, err := readQuery(r, "service", "host", "since", "limit")
	if err != nil {
		return q, err
	}
	if q.Since, err = readSince(query.Get("since"), time.Now()); err != nil {
		return q, err
	}
	q.Service, q.Limit = query.Get("service"), defaultHistoryLimit
	if query.Has("limit") {
		if q.Limit, err = strconv.Atoi(query.Get("limit")); err != nil || q.Limit < 1 || q.Limit > maxHistoryLimit {
			return q, problemf(http.StatusBadRequest, "limit is %.60q: want 1 to %d", query.Get("limit"), maxHistoryLimit)
		}
	}
	host := query.Get("host")
	if host == "" {
		return q, nil
	}
	if q.ID, err = uuid.Parse(host); err == nil {
		return q, nil
	}
	if q.Endpoint, err = netip.ParseAddrPort(host); err != nil {
		return q, problemf(http.StatusBadRequest, "host %.100q is neither a uuid nor an ip:port", host)
	}
	return q, nil
}
