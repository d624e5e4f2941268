package envoyrun

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/certdir"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// This file keeps a reload from taking a site's certificate away. The old process may have a certificate only in memory,
// because its file has become unreadable or could not be written.

const (
	// refetchTimeout is how long a successor waits for automatic certificates that were not saved.
	refetchTimeout  = 10 * time.Second
	refetchInterval = 50 * time.Millisecond

	ipAddresses = "IP addresses" // Stands for the addresses in a certificate, among its host names.
)

// servedNames lists the names for which Envoy has a certificate.
type servedNames struct {
	Own       []string `json:"own,omitempty"` // From --tls-dir.
	Automatic []string `json:"automatic,omitempty"`
}

func (s servedNames) all() sitekeys.Names {
	return sitekeys.NewNames(slices.Concat(s.Own, s.Automatic))
}

// lacking returns the given names for which s has no certificate, as a list for a message.
func (s servedNames) lacking(names []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(names), s.all().Covers), ", ")
}

// currentNames returns the names in all certificates that the watcher has.
func (w *certWatcher) currentNames() (names servedNames) {
	for _, c := range w.certificates.Certificates() {
		names.Own = append(names.Own, c.Names...)
		if c.CoversIP {
			names.Own = append(names.Own, ipAddresses)
		}
	}
	if w.auto != nil {
		for _, c := range w.auto.Certificates() {
			names.Automatic = append(names.Automatic, c.Host)
		}
	}
	return names
}

// publishNames records that Envoy has been given the current certificates.
func (w *certWatcher) publishNames() error {
	names := w.currentNames()
	w.served.Store(&names)
	if w.generation == nil {
		return nil
	}
	return w.generation.updateNote(func(note *generationNote) { note.Names = names })
}

// awaitsFirstCertificate reports whether certbot or lego may need this Envoy's port 80 in order to fill tlsDir.
func awaitsFirstCertificate(o envoy.Options, tlsDir string) bool {
	if o.HTTPS == nil || !o.HTTPS.Redirect.IsValid() {
		return false
	}
	if _, err := os.ReadDir(tlsDir); err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	certificates, _ := certdir.Files(tlsDir)
	return len(certificates) == 0
}

// requireNames calls checkNames, and gives the EDS servers time to send automatic certificates. The watcher must have been
// started.
func (w *certWatcher) requireNames(ctx context.Context, previous servedNames, mayBeEmpty bool) error {
	if w == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, refetchTimeout)
	defer cancel()
	for {
		err := w.checkNames(previous, mayBeEmpty)
		if err == nil || w.auto == nil || backoff.Sleep(ctx, refetchInterval) != nil {
			return err
		}
	}
}

// checkNames returns an error if a successor lacks a certificate by accident, which is in these cases:
//
//   - A name loses its certificate, and something in --tls-dir cannot be loaded.
//   - A name loses its automatic certificate, although --https is still set.
//   - Every name loses its certificate, and there is no new one.
//   - There is no certificate, and neither --https nor mayBeEmpty says that one is on its way.
//
// Any other name that loses its certificate has been removed by the operator.
func (w *certWatcher) checkNames(previous servedNames, mayBeEmpty bool) error {
	const wouldLose = "a reload would leave %s without a certificate"
	now := w.served.Load()
	lost, lostAutomatic := now.lacking(slices.Concat(previous.Own, previous.Automatic)), now.lacking(previous.Automatic)
	isEmpty := len(now.all()) == 0
	switch {
	case lost != "" && w.startupLoadErr != nil:
		return fmt.Errorf(wouldLose+", so correct --tls-dir first: %w", lost, w.startupLoadErr)
	case lostAutomatic != "" && w.auto != nil:
		return fmt.Errorf(wouldLose+", because none is saved in %s and no EDS server has sent one: check rollcall status",
			lostAutomatic, w.auto.keysDir)
	case lost != "" && isEmpty:
		return fmt.Errorf(wouldLose+" until the CA has issued one: if you accept that, restart Envoy", lost)
	case isEmpty && w.auto == nil && !mayBeEmpty:
		return fmt.Errorf("the new Envoy would have no certificate, so correct --tls-dir first: %w", w.startupLoadErr)
	}
	return nil
}
