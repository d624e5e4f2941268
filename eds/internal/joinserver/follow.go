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
	askEvery = time.Second // other servers for a key that they have, and this one lacks; after failures in longer and longer steps
	askLeast = time.Minute
	askMost  = 5 * time.Second // for one answer
	maxHeard = 16 << 20        // bytes of it, with all machines that there may be

	// lostEvery is how often a server is asked that gossip does not show: if it was this one that was cut off, the pool may have another
	// key by now.
	lostEvery = 15 * time.Second
	mostKnown = 16
)

// Run gets the keys that other EDS servers have made since, and looks after the CA, until ctx ends.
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

// follower looks for the newest keys. Run owns it.
type follower struct {
	*Door
	known []string  // APIs of all EDS servers that were seen, the one to ask next first
	asked time.Time // one of them that gossip does not show

	next  time.Time     // when to ask for a key again that did not come
	pause time.Duration // until then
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

// fetch gets the keys of a rotation from the server that has made it, or from another one.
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

// catchUp takes the keys, the CAs and the revoked machines of another EDS server.
func (d *Door) catchUp(ctx context.Context, api string) error {
	a, err := d.ask(ctx, api)
	if err == nil {
		_, err = d.Authority.Merge(a.Authority)
	}
	if err != nil || a.Keys == nil {
		return err
	}
	if len(a.Revoked) > 0 { // before the keys: gossip may bring them later than they come to renew
		revoked, err := Decode(a.Revoked)
		if err != nil {
			return err
		}
		if _, err := d.Store.Merge(revoked); err != nil { // they are refused anyway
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

// ask asks another EDS server as a machine does that renews, by the certificate of this one.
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
