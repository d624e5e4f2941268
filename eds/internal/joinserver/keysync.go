package joinserver

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	// How often to check for a gossip key that this server lacks. It is also the initial backoff.
	keySyncInterval     = time.Second
	maxFetchBackoff     = time.Minute
	peerRequestTimeout  = 5 * time.Second // Timeout of one request to another server.
	maxPeerResponseSize = 16 << 20        // In bytes. It allows for a list of maxMachines machines.

	// lostPeerInterval is how often to query a server that is missing from gossip. If this server is the one that was
	// cut off, the pool may have rotated its key in the meantime.
	lostPeerInterval = 15 * time.Second
	maxKnownPeers    = 16
)

// Run fetches the gossip keys that other EDS servers have rotated in, and performs hourly maintenance, until ctx is
// done.
func (h *Handler) Run(ctx context.Context) {
	maintenanceTicker, syncTicker := time.NewTicker(time.Hour), time.NewTicker(keySyncInterval)
	defer maintenanceTicker.Stop()
	defer syncTicker.Stop()
	h.maintain(ctx)
	for syncer := (keySyncer{Handler: h, knownAPIs: slices.Clone(h.RememberedServers)}); ; {
		select {
		case <-ctx.Done():
			return
		case <-maintenanceTicker.C:
			h.maintain(ctx)
		case now := <-syncTicker.C:
			syncer.sync(ctx, now)
		}
	}
}

// maintain renews the CA, purges expired machines and syncs with every other EDS server.
func (h *Handler) maintain(ctx context.Context) {
	if err := errors.Join(h.Authority.Renew(time.Now()), h.Store.PurgeExpired(time.Now())); err != nil {
		h.Logger.Error("cannot renew the fleet's CA or purge expired machines: check the disk of --data-dir", "err", err)
	}
	for _, s := range h.Servers()[1:] {
		if err := h.syncFrom(ctx, s.HTTP); err != nil && ctx.Err() == nil {
			h.Logger.Warn("cannot fetch keys from another EDS server", "server", s.HTTP, "err", err)
		}
	}
}

// keySyncer makes sure that this server has the gossip keys from the latest rotation. Revoking a machine causes a
// rotation: the server that revokes it adds a new key, because the machine knows the old ones. Only the key's
// fingerprint is replicated, so the other servers fetch the key itself over HTTPS. Only Run uses a keySyncer.
type keySyncer struct {
	*Handler
	knownAPIs         []string  // API addresses of the EDS servers seen so far. The next one to query comes first.
	lostPeerQueriedAt time.Time // When a server that is missing from gossip was last queried.

	retryAt time.Time     // When to retry fetching a missing key.
	backoff time.Duration // The current retry delay.
}

// sync fetches the keys if a rotation is newer than those that this server has. Otherwise it occasionally queries one
// server that is missing from gossip (see lostPeerInterval).
func (f *keySyncer) sync(ctx context.Context, now time.Time) {
	inGossip := make(map[string]bool)
	for _, s := range f.Servers() {
		// Remember each new server, but keep only the newest maxKnownPeers.
		if inGossip[s.HTTP] = true; !slices.Contains(f.knownAPIs, s.HTTP) {
			f.knownAPIs = append(f.knownAPIs, s.HTTP)[max(0, len(f.knownAPIs)+1-maxKnownPeers):]
		}
	}
	if version, newest := f.Store.KeysVersion(); newest != nil && newest.Version > version {
		f.fetch(ctx, now, newest)
		return
	}
	f.backoff = 0
	lost := slices.IndexFunc(f.knownAPIs, func(api string) bool { return !inGossip[api] })
	if lost < 0 || now.Sub(f.lostPeerQueriedAt) < lostPeerInterval {
		return
	}
	api := f.knownAPIs[lost]
	f.lostPeerQueriedAt, f.knownAPIs = now, append(slices.Delete(f.knownAPIs, lost, lost+1), api)
	if err := f.syncFrom(ctx, api); err != nil {
		f.Logger.Debug("cannot reach an EDS server that is missing from gossip", "server", api, "err", err)
	}
}

// fetch obtains the keys of rotation r from the server that performed it, or else from any other. It retries with
// exponential backoff.
func (f *keySyncer) fetch(ctx context.Context, now time.Time, r *Rotation) {
	if now.Before(f.retryAt) {
		return
	}
	// The key may be here already, with only its version not recorded.
	list, err := f.Keys.List()
	if err == nil && hasKey(list, r.Fingerprint) {
		err = f.Store.SetKeysVersion(r.Version)
	}
	errs := []error{err}
	for _, api := range append([]string{r.API}, f.knownAPIs...) {
		if version, _ := f.Store.KeysVersion(); version >= r.Version {
			return
		}
		if api != f.Servers()[0].HTTP {
			errs = append(errs, f.syncFrom(ctx, api))
		}
	}
	f.backoff = backoff.Next(f.backoff, keySyncInterval, maxFetchBackoff)
	if f.backoff == maxFetchBackoff && ctx.Err() == nil {
		f.Logger.Warn("a machine was revoked, but the replacement gossip key cannot be fetched from any EDS server",
			"key", r.Fingerprint, "err", errors.Join(errs...),
			"do", "revoke it again: rollcall machines revoke")
	}
	f.retryAt = now.Add(f.backoff)
}

// syncFrom copies the gossip keys, CAs and revocations from another EDS server.
func (h *Handler) syncFrom(ctx context.Context, api string) error {
	response, err := h.queryPeer(ctx, api)
	if err == nil {
		_, err = h.Authority.Merge(response.Authority)
	}
	if err != nil || response.Keys == nil {
		return err
	}
	// Apply revocations before keys. Otherwise a revoked machine could renew here and get the new key before gossip
	// delivers its revocation.
	if len(response.Revoked) > 0 {
		revoked, err := Decode(response.Revoked)
		if err != nil {
			return err
		}
		// The revocations take effect even if they cannot be written.
		if _, err := h.Store.Merge(revoked); err != nil {
			h.Logger.Warn("the database cannot be written", "err", err)
		}
	}
	h.keysMu.Lock()
	defer h.keysMu.Unlock()
	if version, _ := h.Store.KeysVersion(); response.Keys.Version <= version {
		return nil
	}
	if err := h.Keys.Replace(response.Keys.Keys...); err != nil {
		return err
	}
	return h.Store.SetKeysVersion(response.Keys.Version)
}

// queryPeer sends a renewal request to another EDS server, authenticated with this server's certificate.
func (h *Handler) queryPeer(ctx context.Context, api string) (response joinclient.Response, err error) {
	cert, peers, err := h.Authority.certificate()
	if err != nil {
		return response, err
	}
	ctx, cancel := context.WithTimeout(ctx, peerRequestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost,
		"https://"+api+joinclient.RenewPath, bytes.NewReader([]byte("{}")))
	if err != nil {
		return response, err
	}
	transport := &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{
			MinVersion:   tls.VersionTLS12,
			RootCAs:      peers,
			Certificates: []tls.Certificate{*cert},
		},
	}
	resp, err := transport.RoundTrip(request)
	if err != nil {
		return response, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxPeerResponseSize))
	if resp.StatusCode != http.StatusOK {
		return response, errors.Join(fmt.Errorf("it responded with %s: %.200s", resp.Status, b), err)
	}
	if err == nil {
		err = json.Unmarshal(b, &response)
	}
	return response, err
}
