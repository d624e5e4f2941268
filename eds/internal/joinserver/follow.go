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
)

const (
	// How often to check for a gossip key that this server lacks. It is also the initial backoff.
	askEvery = time.Second
	askLeast = time.Minute
	askMost  = 5 * time.Second // Timeout of one request to another server.
	maxHeard = 16 << 20        // In bytes. It allows for a list of maxMachines machines.

	// lostPeerInterval is how often to query a server that is missing from gossip. If this server is the one that was
	// cut off, the pool may have rotated its key in the meantime.
	lostEvery = 15 * time.Second
	mostKnown = 16
)

// Run fetches the gossip keys that other EDS servers have rotated in, and performs hourly maintenance, until ctx is
// done.
func (d *Door) Run(ctx context.Context) {
	looking, asking := time.NewTicker(time.Hour), time.NewTicker(askEvery)
	defer looking.Stop()
	defer asking.Stop()
	d.look(ctx)
	for f := (follower{Door: d, known: slices.Clone(d.Known)}); ; {
		select {
		case <-ctx.Done():
			return
		case <-looking.C:
			d.look(ctx)
		case now := <-asking.C:
			f.follow(ctx, now)
		}
	}
}

// maintain renews the CA, purges expired machines and syncs with every other EDS server.
func (d *Door) look(ctx context.Context) {
	if err := errors.Join(d.Authority.Renew(time.Now()), d.Store.Forget(time.Now())); err != nil {
		d.Logger.Error("the fleet's CA and its machines cannot be looked after: look at the disk of --data-dir", "err", err)
	}
	for _, s := range d.Servers()[1:] {
		if err := d.catchUp(ctx, s.HTTP); err != nil && ctx.Err() == nil {
			d.Logger.Warn("another EDS server does not give its keys", "server", s.HTTP, "err", err)
		}
	}
}

// keySyncer makes sure that this server has the gossip keys from the latest rotation. Only Run uses it.
type follower struct {
	*Door
	known []string  // API addresses of the EDS servers seen so far. The next one to query comes first.
	asked time.Time // When a server that is missing from gossip was last queried.

	next  time.Time     // When to retry fetching a missing key.
	pause time.Duration // The current retry delay.
}

func (f *follower) follow(ctx context.Context, now time.Time) {
	there := make(map[string]bool)
	for _, s := range f.Servers() {
		if there[s.HTTP] = true; !slices.Contains(f.known, s.HTTP) {
			f.known = append(f.known, s.HTTP)[max(0, len(f.known)+1-mostKnown):]
		}
	}
	if has, newest := f.Store.Since(); newest != nil && newest.Since > has {
		f.fetch(ctx, now, newest)
		return
	}
	f.pause = 0
	lost := slices.IndexFunc(f.known, func(api string) bool { return !there[api] })
	if lost < 0 || now.Sub(f.asked) < lostEvery {
		return
	}
	api := f.known[lost]
	f.asked, f.known = now, append(slices.Delete(f.known, lost, lost+1), api)
	if err := f.catchUp(ctx, api); err != nil {
		f.Logger.Debug("an EDS server that gossip does not show does not answer", "server", api, "err", err)
	}
}

// fetch obtains the keys of rotation r from the server that performed it, or else from any other. It retries with
// exponential backoff.
func (f *follower) fetch(ctx context.Context, now time.Time, r *Rotation) {
	if now.Before(f.next) {
		return
	}
	list, err := f.Keys.List()
	if err == nil && has(list, r.Fingerprint) {
		err = f.Store.Rotated(r.Since)
	}
	errs := []error{err}
	for _, api := range append([]string{r.API}, f.known...) {
		if since, _ := f.Store.Since(); since >= r.Since {
			return
		}
		if api != f.Servers()[0].HTTP {
			errs = append(errs, f.catchUp(ctx, api))
		}
	}
	if f.pause = min(max(2*f.pause, askEvery), askLeast); f.pause == askLeast && ctx.Err() == nil {
		f.Logger.Warn("a machine was revoked, and no EDS server gives the key that replaces those it has", "key", r.Fingerprint, "err", errors.Join(errs...),
			"do", "revoke it again: rollcall machines revoke")
	}
	f.next = now.Add(f.pause)
}

// syncFrom copies the gossip keys, CAs and revocations from another EDS server.
func (d *Door) catchUp(ctx context.Context, api string) error {
	a, err := d.ask(ctx, api)
	if err == nil {
		_, err = d.Authority.Merge(a.Authority)
	}
	if err != nil || a.Keys == nil {
		return err
	}
	// Apply revocations before keys. Otherwise a revoked machine could renew here and get the new key before gossip
	// delivers its revocation.
	if len(a.Revoked) > 0 {
		revoked, err := Decode(a.Revoked)
		if err != nil {
			return err
		}
		// The revocations take effect even if they cannot be written.
		if _, err := d.Store.Merge(revoked); err != nil {
			d.Logger.Warn("the database cannot be written", "err", err)
		}
	}
	d.changing.Lock()
	defer d.changing.Unlock()
	if since, _ := d.Store.Since(); a.Keys.Version <= since {
		return nil
	}
	if err := d.Keys.Replace(a.Keys.Keys...); err != nil {
		return err
	}
	return d.Store.Rotated(a.Keys.Version)
}

// queryPeer sends a renewal request to another EDS server, authenticated with this server's certificate.
func (d *Door) ask(ctx context.Context, api string) (a joinclient.Response, err error) {
	own, peers, err := d.Authority.certificate()
	if err != nil {
		return a, err
	}
	ctx, cancel := context.WithTimeout(ctx, askMost)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+api+joinclient.RenewPath, bytes.NewReader([]byte("{}")))
	if err != nil {
		return a, err
	}
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: peers, Certificates: []tls.Certificate{*own}}}
	answer, err := transport.RoundTrip(request)
	if err != nil {
		return a, err
	}
	defer answer.Body.Close()
	b, err := io.ReadAll(io.LimitReader(answer.Body, maxHeard))
	if answer.StatusCode != http.StatusOK {
		return a, errors.Join(fmt.Errorf("it answers %s: %.200s", answer.Status, b), err)
	}
	if err == nil {
		err = json.Unmarshal(b, &a)
	}
	return a, err
}
