// Package certdir reads the certificates that certbot, lego or Kubernetes keep in a folder, and follows them. A certificate replaces
// the one before once its key fits: programs write one after the other.
package certdir

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

const (
	// apart is for how long files may be missing or not fit together while the folder is followed: a renewal is under way.
	apart = 30 * time.Second

	// endsSoon is the remaining validity below which a certificate is reported. ACME's clients renew a month before the end, or a third of its life.
	endsSoon = 3 * 24 * time.Hour
)

// Certificate is one that can be used.
type Certificate struct {
	File, Key string    // where it and its key were found
	Chain     []byte    // PEM, without what programs may stumble over
	ItsKey    string    // where the key of Chain is, also when a link to it is renewed
	Names     []string  // of hosts, in lower case; *.example.org is one
	IP        bool      // it is also for an IP address
	Until     time.Time // clients refuse it from then on
}

// Folder follows the certificates in a folder. One goroutine may use it.
type Folder struct {
	path   string
	logger *slog.Logger
	looked bool // at least once
	known  map[string]*entry
	wrong  map[string]*complaint // by path
}

// entry is what is known of a pair.
type entry struct {
	pair
	seen    [2]fs.FileInfo // both files at the last look
	read    bool           // as such they were read
	err     error          // of that
	missing time.Time      // since when it is not in the folder; zero: it is
	current *Certificate   // the last that could be used; nil: none
}

// complaint is something that a person has to mend.
type complaint struct {
	text  string
	since time.Time
	said  bool
}

// New returns the Folder at path. Look reads it.
func New(path string, logger *slog.Logger) *Folder {
	return &Folder{path: path, logger: logger, known: make(map[string]*entry), wrong: make(map[string]*complaint)}
}

// Certificates returns those that can be used, sorted by file. A name that several have is with the one that lasts
// longest.
func (f *Folder) Certificates() (all []Certificate) {
	for _, e := range f.known {
		if e.current != nil {
			all = append(all, *e.current)
		}
	}
	slices.SortFunc(all, func(a, b Certificate) int { return strings.Compare(a.File, b.File) })
	lasts := make(map[string]int) // by name, the index of a certificate
	for i, c := range all {
		for _, name := range c.Names {
			if other, taken := lasts[name]; !taken || c.Until.After(all[other].Until) {
				lasts[name] = i
			}
		}
	}
	for i := range all {
		all[i].Names = slices.DeleteFunc(slices.Clone(all[i].Names), func(name string) bool { return lasts[name] != i })
	}
	return slices.DeleteFunc(all, func(c Certificate) bool { return len(c.Names) == 0 && !c.IP })
}

// Look reads what has changed, and reports whether Certificates has. It logs what cannot be used: at the first
// look at once, later if that lasts.
func (f *Folder) Look(now time.Time) (changed bool) {
	pairs, wrong := find(f.path)
	found := make(map[string]bool, len(pairs))
	for _, p := range pairs {
		found[p.cert] = true
		e := f.known[p.cert]
		if e == nil {
			e = &entry{pair: p}
			f.known[p.cert] = e
		}
		changed = e.look(f.looked) || changed
		if err := e.judge(now); err != nil {
			wrong[p.cert] = err
		}
	}
	for path, e := range f.known {
		changed = f.leave(path, e, found, now) || changed
	}
	f.complain(wrong, now)
	f.looked = true
	return changed
}

// leave forgets a pair that is no longer in the folder. A folder without any is most likely not mounted: what it had stays.
func (f *Folder) leave(path string, e *entry, found map[string]bool, now time.Time) (changed bool) {
	switch {
	case found[path] || len(found) == 0:
		e.missing = time.Time{}
	case e.missing.IsZero():
		e.missing = now
	case now.Sub(e.missing) >= apart:
		delete(f.known, path)
		f.logger.Info("certificate removed", "file", path)
		return e.current != nil
	}
	return false
}

// complain logs what is wrong, each thing once.
func (f *Folder) complain(wrong map[string]error, now time.Time) {
	for path := range f.wrong {
		if wrong[path] == nil {
			delete(f.wrong, path)
		}
	}
	for path, err := range wrong {
		c := f.wrong[path]
		if c == nil || c.text != err.Error() {
			c = &complaint{text: err.Error(), since: now}
			f.wrong[path] = c
		}
		if !c.said && (!f.looked || now.Sub(c.since) >= apart) {
			c.said = true
			f.logger.Warn("certificate needs attention", "file", path, "err", c.text)
		}
	}
}

// Wrong returns what is wrong with the folder, as of the last Look.
func (f *Folder) Wrong() error {
	var all []error
	for path, c := range f.wrong {
		all = append(all, fmt.Errorf("%s: %s", path, c.text))
	}
	slices.SortFunc(all, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
	return errors.Join(all...)
}

// Lasting returns what Look has logged and is still wrong, by path.
func (f *Folder) Lasting() map[string]string {
	lasting := make(map[string]string)
	for path, c := range f.wrong {
		if c.said {
			lasting[path] = c.text
		}
	}
	return lasting
}

// look reads the pair if its files have changed, or could not be used. While the folder is followed, they have to be the same at two
// looks: a chain that is half written also fits its key.
func (e *entry) look(following bool) (changed bool) {
	if is := e.stat(); !same(e.seen[0], is[0]) || !same(e.seen[1], is[1]) {
		e.seen, e.read = is, false
		if following {
			return false
		}
	}
	if e.read && e.err == nil {
		return false
	}
	next, err := e.pair.read()
	if e.read, e.err = true, err; err != nil {
		return false
	}
	changed = e.current == nil || !bytes.Equal(e.current.Chain, next.Chain) || e.current.ItsKey != next.ItsKey
	e.current = next
	return changed
}

func (e *entry) stat() (is [2]fs.FileInfo) {
	for i, path := range []string{e.cert, e.key} {
		if info, err := os.Stat(path); err == nil {
			is[i] = info
		}
	}
	return is
}

func same(a, b fs.FileInfo) bool {
	return a == nil && b == nil || a != nil && b != nil && os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// judge returns what is wrong with a pair.
func (e *entry) judge(now time.Time) error {
	switch {
	case e.err == nil && e.current == nil: // it is new, and not read yet
	case e.err != nil && e.current != nil:
		return fmt.Errorf("it cannot be used, and the one before stays: %w", e.err)
	case e.err != nil:
		return fmt.Errorf("it cannot be used: %w", e.err)
	case now.After(e.current.Until):
		return fmt.Errorf("it ended on %s, and clients refuse it: renew it", e.current.Until.UTC().Format(time.DateOnly))
	case e.current.Until.Sub(now) < endsSoon:
		return fmt.Errorf("it ends on %s: renew it", e.current.Until.UTC().Format(time.DateOnly))
	}
	return nil
}

// read returns the certificate of a pair that fits.
func (p pair) read() (*Certificate, error) {
	key, err := filepath.EvalSymlinks(p.key)
	if err != nil {
		return nil, err
	}
	read, err := certs.Files{Cert: p.cert, Key: key}.Pair()
	if !reload.Usable(err) {
		return nil, err
	}
	if text, err := certs.NormalizedCopy(key); text != nil || err != nil {
		return nil, errors.Join(err, fmt.Errorf("%s is indented, or has a byte order mark, UTF-16 or non-breaking spaces: Envoy skips such a key, so save the file as plain ASCII", p.key))
	}
	if !envoyTakes(read.Leaf.PublicKey) {
		return nil, errors.New("its key is of a kind that Envoy refuses: want RSA with 2048 bits or more, or ECDSA with P-256, P-384 or P-521")
	}
	return p.certificate(key, read)
}

// envoyTakes reports whether Envoy loads a certificate with this key. With one that it refuses, a listener opens for no other one either.
func envoyTakes(public crypto.PublicKey) bool {
	switch key := public.(type) {
	case *rsa.PublicKey:
		return key.N.BitLen() >= 2048
	case *ecdsa.PublicKey:
		return key.Params().BitSize >= 256
	}
	return false
}

func (p pair) certificate(key string, read tls.Certificate) (*Certificate, error) {
	c := &Certificate{File: p.cert, Key: p.key, ItsKey: key, IP: len(read.Leaf.IPAddresses) > 0, Until: read.Leaf.NotAfter}
	for _, der := range read.Certificate {
		c.Chain = append(c.Chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	for _, name := range read.Leaf.DNSNames {
		name = strings.ToLower(strings.TrimSuffix(name, "."))
		if fleet.IsHostName(strings.TrimPrefix(name, "*.")) {
			c.Names = append(c.Names, name)
		}
	}
	if len(c.Names) == 0 && !c.IP {
		return nil, errors.New("it is for no host: clients want the names as subject alternative names, not as common name")
	}
	return c, nil
}
