package joinserver

import (
	"net/http"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// Revoke has all EDS servers refuse the certificate of a machine, and end its connections. If it has the pool's keys, there is a new one,
// which the others get as they renew. Operators then have it used, and the old ones removed. What failed is made up for by another call.
func (d *Door) Revoke(key, by string) (Machine, error) {
	d.changing.Lock()
	defer d.changing.Unlock()
	m, err := d.Store.Revoke(key, by, nil)
	if m.Role.HasGossipKeys() {
		rotation := m.Rotation
		if rotation != nil { // a machine that was revoked since has its key
			_, rotation = d.Store.Since()
		}
		rotation, failed := d.rotate(rotation)
		if failed != nil {
			d.Logger.Error("a revoked machine still has the pool's key", "name", m.Name, "key", m.Key, "err", failed)
			return m, problem.Errorf(http.StatusInsufficientStorage, "%s is refused from now on, and still has the pool's key, since a new one cannot be written: mend that, and revoke it again: %v", m.Name, failed)
		}
		if rotation != m.Rotation {
			m, err = d.Store.Revoke(key, by, rotation)
		}
	}
	if err != nil {
		d.Logger.Error("a machine is revoked until this server restarts", "name", m.Name, "key", m.Key, "err", err)
		return m, problem.Errorf(http.StatusInsufficientStorage, "%s is refused from now on, and let in again after a restart, since that cannot be written: look at the disk of --data-dir, and revoke it again: %v", m.Name, err)
	}
	return m, nil
}

// rotate adds a new key to those of the pool, unless the one of r is there. The caller holds changing.
func (d *Door) rotate(r *Rotation) (*Rotation, error) {
	list, err := d.Keys.List()
	if err != nil || r != nil && has(list, r.Fingerprint) {
		return r, err
	}
	made, err := d.Keys.New()
	if err == nil {
		err = d.Keys.Replace(texts(append(list, made))...)
	}
	if err != nil {
		return nil, err
	}
	had, newest := d.Store.Since()
	if newest != nil {
		had = max(had, newest.Since)
	}
	r = &Rotation{Fingerprint: made.Fingerprint, API: d.Servers()[0].HTTP, Since: max(time.Now().UnixMilli(), had+1)}
	if err := d.Store.Rotated(r.Since); err != nil {
		d.Logger.Warn("the database cannot be written", "err", err) // Run notes it later
	}
	return r, nil
}

// Revoking reports whether this server still sends with another key than the one of the last revocation. d may be nil.
func (d *Door) Revoking() bool {
	if d == nil {
		return false
	}
	_, r := d.Store.Since()
	if r == nil {
		return false
	}
	list, err := d.Keys.List()
	return err == nil && len(list) > 1 && has(list[1:], r.Fingerprint)
}

func has(keys []Key, fingerprint string) bool {
	return slices.ContainsFunc(keys, func(k Key) bool { return k.Fingerprint == fingerprint })
}

func texts(keys []Key) (texts []string) {
	for _, key := range keys {
		texts = append(texts, key.Text)
	}
	return texts
}

// keys returns those for members, and which change of them this server has.
func (d *Door) keys() (*joinclient.Keys, error) {
	since, _ := d.Store.Since() // first: newer keys than that do no harm
	list, err := d.Keys.List()
	return &joinclient.Keys{Version: since, Keys: texts(list)}, err
}
