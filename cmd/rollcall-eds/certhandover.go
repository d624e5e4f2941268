package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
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

// servedNames lists the names for which Envoy has a certificate. It is the note that a generation leaves for the next.
type servedNames struct {
	Own       []string `json:"own,omitempty"` // From --tls-dir.
	Automatic []string `json:"automatic,omitempty"`
}

func (s servedNames) all() sitekeys.Names {
	return sitekeys.NewNames(slices.Concat(s.Own, s.Automatic))
}

// lacking returns those of names that have no certificate, as a list for a message.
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
	return w.generation.LeaveNote(names)
}

// requireNames returns an error if a name that the previous generation serves would lose its certificate by accident. The
// watcher must have been started. If a name has no certificate now, the result depends on where it had one:
//
//	--tls-dir, and some file there cannot be loaded   An error.
//	--tls-dir, and all files can be loaded            The operator has removed it.
//	--https, which is still set                       An error, unless an EDS server sends it in time.
//	--https, which is no longer set                   The operator has removed it.
func (w *certWatcher) requireNames(ctx context.Context, previous servedNames) error {
	if w == nil {
		return nil
	}
	if lost := w.served.Load().lacking(previous.Own); lost != "" && w.startupLoadErr != nil {
		return fmt.Errorf("a reload would leave %s without a certificate, so correct --tls-dir first: %w", lost, w.startupLoadErr)
	}
	if w.auto == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, refetchTimeout)
	defer cancel()
	for {
		lost := w.served.Load().lacking(previous.Automatic)
		if lost == "" {
			return nil
		}
		if backoff.Sleep(ctx, refetchInterval) != nil {
			return fmt.Errorf("a reload would leave %s without a certificate, because none is saved in %s and no EDS server "+
				"has sent one: check rollcall status", lost, siteKeysDir())
		}
	}
}
