package joinserver

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	// How often to check for a gossip key that this server lacks. It is also the initial backoff.
	keySyncInterval     = time.Second
	peerRequestTimeout  = 5 * time.Second // Timeout of one request to another server.
	maxPeerResponseSize = 32 << 20        // In bytes. It allows for a list of maxMachines machines.

	// firstSyncTimeout limits the sync at startup, for which renewals wait.
	firstSyncTimeout = 1500 * time.Millisecond
	// peerSyncInterval is how often to query the other servers if nothing is known to be missing. This server may have
	// been cut off from gossip while the pool rotated its key, and nothing else would tell it.
	peerSyncInterval = 15 * time.Second
	maxKnownPeers    = 16
)

// Run syncs this server's gossip keys, CAs and revocations with the other servers, and performs hourly maintenance,
// until ctx is done.
func (h *Handler) Run(ctx context.Context) {
	maintenanceTicker := time.NewTicker(time.Hour)
	defer maintenanceTicker.Stop()
	syncTicker := time.NewTicker(keySyncInterval)
	defer syncTicker.Stop()
	syncer := keySyncer{Handler: h, knownAPIs: h.serversKnownAtStart()}
	if !h.hasTriedSync() {
		firstCtx, cancel := context.WithTimeout(ctx, firstSyncTimeout)
		syncer.sync(firstCtx, time.Now())
		cancel()
		syncer.syncedAt = time.Time{} // Retry soon, because firstSyncTimeout may have been too short.
		close(h.firstSync)
	}
	h.maintain()
	for {
		select {
		case <-ctx.Done():
			return
		case <-maintenanceTicker.C:
			h.maintain()
		case now := <-syncTicker.C:
			syncer.sync(ctx, now)
		}
	}
}

// maintain renews the CA and purges expired machines.
func (h *Handler) maintain() {
	if err := errors.Join(h.Authority.Renew(time.Now()), h.Store.PurgeExpired(time.Now())); err != nil {
		h.Logger.Error("cannot renew the fleet's CA or purge expired machines: check the disk of --data-dir", "err", err)
	}
}

// keySyncer fetches the gossip keys from the other servers. Only a key's fingerprint is replicated by gossip, which a
// revoked machine can still read, so the key itself is fetched over HTTPS. Only Run uses a keySyncer.
type keySyncer struct {
	*Handler
	knownAPIs []string      // API addresses of the EDS servers seen so far, oldest first.
	syncedAt  time.Time     // When the other servers were last queried.
	backoff   time.Duration // The delay between queries while something is known to be missing.
}

// sync queries all other servers if that is due.
func (k *keySyncer) sync(ctx context.Context, now time.Time) {
	if k.shouldRetire() {
		k.retire()
	}
	_ = k.Store.retryUnwritten() // The status reports a failing disk, and the next call tries again.
	k.noticeKeyChanges()
	k.endRecoveryIfConfirmed()
	for i, s := range k.Servers()[1:] {
		k.remember(s.HTTP)
		if i < maxKnownPeers { // More would evict each other, with a write each time.
			k.warnIfUnwritten(k.Store.recordPeer(s.HTTP))
		}
	}
	version, newest := k.Store.keysVersionAndRotation()
	lacksKey := newest != nil && newest.Version > version
	if lacksKey {
		k.remember(newest.API)
	}
	interval := peerSyncInterval
	if lacksKey || !k.Store.RecoveringSince().IsZero() {
		interval = k.backoff
	} else {
		k.backoff = 0
	}
	if now.Sub(k.syncedAt) >= interval {
		k.syncedAt = now
		k.backoff = backoff.Next(k.backoff, keySyncInterval, peerSyncInterval)
		k.syncFromAll(ctx)
	}
}

// remember adds a server to knownAPIs, keeping only the newest maxKnownPeers. A new server is queried without waiting
// for the usual interval.
func (k *keySyncer) remember(api string) {
	if api != "" && !slices.Contains(k.knownAPIs, api) {
		k.knownAPIs = append(k.knownAPIs, api)
		k.knownAPIs = k.knownAPIs[max(0, len(k.knownAPIs)-maxKnownPeers):]
		k.syncedAt = time.Time{}
	}
}

func (k *keySyncer) syncFromAll(ctx context.Context) {
	self := k.thisServer().HTTP
	var wg sync.WaitGroup
	var accepted, rejected atomic.Bool
	for _, api := range k.knownAPIs {
		if api == self || k.isRevokedServer(api) {
			continue
		}
		wg.Go(func() {
			switch err := k.syncFrom(ctx, api); {
			case err == nil:
				accepted.Store(true)
			case errors.Is(err, errRevokedServer):
				rejected.Store(true)
			default:
				k.Logger.Debug("cannot fetch keys from another EDS server", "server", api, "err", err)
			}
		})
	}
	wg.Wait()
	if rejected.Load() {
		k.retire()
	} else if accepted.Load() && !k.isRevokedServer(self) {
		k.retired.Store(false) // The machine has joined again.
	}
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
		_, err = h.Store.Merge(revoked)
		h.warnIfUnwritten(err) // The revocations take effect even if they cannot be written.
	}
	if h.isRevokedServer(api) {
		return nil
	}
	if err := h.adoptKeys(response.Keys.Keys, response.Keys.Version); err != nil {
		h.Logger.Warn("cannot adopt the gossip keys of another EDS server", "server", api, "err", err)
	}
	if !response.Recovering {
		h.Restore.recordPeerSync(response.Keys.Version)
		h.warnIfUnwritten(h.Store.endRecovery())
	}
	return nil
}

// queryPeer sends a renewal request to another EDS server, authenticated with this server's certificate.
func (h *Handler) queryPeer(ctx context.Context, api string) (response joinclient.Response, err error) {
	cert, trustedCAs, err := h.Authority.serverCredentials()
	if err != nil {
		return response, err
	}
	ctx, cancel := context.WithTimeout(ctx, peerRequestTimeout)
	defer cancel()
	// The request includes this server's gossip address, because the connection may have a different source address.
	ip, _, _ := net.SplitHostPort(h.thisServer().Gossip)
	body, err := json.Marshal(joinclient.Request{Addresses: []string{ip}}) // #nosec G117 -- The field Secret is empty.
	if err != nil {
		return response, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost,
		"https://"+api+joinclient.RenewPath, bytes.NewReader(body))
	if err != nil {
		return response, err
	}
	transport := &http.Transport{
		DialContext:       hostos.From(ctx).Dial,
		DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{
			MinVersion:   tls.VersionTLS12,
			RootCAs:      trustedCAs,
			Certificates: []tls.Certificate{*cert},
		},
	}
	resp, err := transport.RoundTrip(request)
	if err != nil {
		return response, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxPeerResponseSize))
	if resp.StatusCode == http.StatusForbidden && saysServerIsRevoked(b) {
		return response, errRevokedServer
	}
	if resp.StatusCode != http.StatusOK {
		return response, errors.Join(fmt.Errorf("it responded with %s: %.200s", resp.Status, b), err)
	}
	if err == nil {
		err = json.Unmarshal(b, &response)
	}
	return response, err
}
