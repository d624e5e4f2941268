package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs/certdir"
	"github.com/rollcall-fleet/rollcall/internal/sys/atomicfile"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// certPollInterval is how often --tls-dir is scanned for changes.
const certPollInterval = time.Second

// newCertWatcher creates the watcher for --tls-dir and points o at the files that it will write. Without --tls-dir it
// returns nil, which is a valid watcher that does nothing.
func (h *httpsFlags) newCertWatcher(o *envoy.Options) (*certWatcher, error) {
	if h.dir == "" {
		return nil, nil
	}
	dir, dirLock, err := makeLockedTempDir("rollcall-https-*")
	if err != nil {
		return nil, fmt.Errorf("create a directory for Envoy's listeners: %w", err)
	}
	w := &certWatcher{
		logger:      new(cli.LogFlags).Logger(),
		dir:         dir,
		dirLock:     dirLock,
		written:     make(map[string]string),
		secretPaths: make(map[string]string),
		stop:        func() {},
	}
	w.certificates = certdir.New(string(h.dir), w.logger)
	o.HTTPS, o.Followed.Listeners = &h.https, w.listenersPath()
	return w, nil
}

// makeLockedTempDir creates a temporary directory and locks it until dirLock is closed. systemd-tmpfiles removes old
// directories unless they are locked (see Age in tmpfiles.d(5)), and Envoy would miss the next certificate renewal if
// the directory were recreated.
func makeLockedTempDir(pattern string) (dir string, dirLock *os.File, err error) {
	if dir, err = os.MkdirTemp("", pattern); err != nil {
		return "", nil, err
	}
	if dirLock, err = os.Open(dir); err != nil {
		return "", nil, errors.Join(err, os.Remove(dir))
	}
	_ = syscall.Flock(int(dirLock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) // #nosec G115 -- descriptors are small; some file systems have no locks
	return dir, dirLock, nil
}

// certWatcher lets `rollcall envoy run` renew and add HTTPS certificates without restarting Envoy.
//
// Envoy cannot scan a directory, but it can reload its listeners and certificates from files in xDS format. So the
// watcher polls --tls-dir and writes those files to a temporary directory: one for each certificate, and one for the
// listeners. It also collects problems, such as an expired certificate, and reports them to an EDS server for `rollcall
// status`.
type certWatcher struct {
	certificates        *certdir.Dir
	logger              *slog.Logger
	dir                 string            // Temporary directory that holds the xDS files.
	dirLock             *os.File          // Protects dir from systemd-tmpfiles while it is open.
	written             map[string]string // Last content written, by path.
	secretPaths         map[string]string // Path of each generated secret file, by its source file in --tls-dir.
	startedWithoutCerts bool              // Whether --tls-dir had no certificate at startup.
	admin               atomic.Value      // Address of Envoy's admin interface, set once Envoy is ready.
	stop                func()            // Stops the goroutines that start launched.
}

// listenersPath returns the file from which Envoy loads its listeners.
func (w *certWatcher) listenersPath() string { return filepath.Join(w.dir, "listeners.json") }

// writeFiles writes the files whose content has changed. Certificates come first, because the listeners refer to them.
func (w *certWatcher) writeFiles(o envoy.Options) error {
	var errs []error
	put := func(path string, content []byte, err error) {
		if err == nil && w.written[path] != string(content) {
			err = replaceFile(path, content)
		}
		if err != nil {
			errs = append(errs, err)
			return
		}
		w.written[path] = string(content)
	}
	https := *o.HTTPS
	https.Certificates = envoyCertificates(w.certificates.Sites(), func(c certdir.Certificate) envoy.Certificate {
		secretPath := w.secretPaths[c.File]
		if secretPath == "" {
			// Each certificate gets its own directory, because Envoy watches the whole directory.
			secretPath = filepath.Join(w.dir, strconv.Itoa(len(w.secretPaths)+1), "certificate.json")
			w.secretPaths[c.File] = secretPath
		}
		content, err := envoy.CertificateFile(secretPath, c.Chain, c.ResolvedKey)
		put(secretPath, content, err)
		return envoy.Certificate{Followed: secretPath}
	})
	o.HTTPS = &https
	content, err := envoy.Listeners(o)
	put(w.listenersPath(), content, err)
	return errors.Join(errs...)
}

// start writes the files and keeps them up to date until close is called. It reports certificate problems to one of the
// EDS server APIs that apis returns.
func (w *certWatcher) start(ctx context.Context, o envoy.Options, apis func() []string) error {
	if w == nil {
		return nil
	}
	w.certificates.Scan(time.Now())
	w.startedWithoutCerts = len(w.certificates.Certificates()) == 0
	if err := w.writeFiles(o); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	problems := latest.New[[]client.CertificateProblem]()
	wg.Go(func() { w.watch(ctx, o, problems.Put) })
	wg.Go(func() { (&certProblemReporter{servers: apis, envoy: o, logger: w.logger}).run(ctx, problems) })
	w.stop = func() { cancel(); wg.Wait() }
	return nil
}

// close stops the watcher and removes its files.
func (w *certWatcher) close() {
	if w == nil {
		return
	}
	w.stop()
	if err := errors.Join(os.RemoveAll(w.dir), w.dirLock.Close()); err != nil {
		w.logger.Warn("could not remove Envoy's temporary files", "err", err)
	}
}

// onEnvoyReady gives the watcher the address of Envoy's admin interface, and returns the address at which Envoy accepts
// requests, for display. It returns an error if Envoy failed to open a listener. That needs checking here because Envoy
// keeps running when a listener from a watched file fails, whereas it exits when a listener from its bootstrap fails.
func (w *certWatcher) onEnvoyReady(ctx context.Context, admin string, o envoy.Options) (string, error) {
	if w == nil {
		return o.Listener.String(), nil
	}
	defer w.admin.Store(admin)
	list, err := httpGet(ctx, "http://"+admin+"/listeners")
	if err != nil {
		return "", fmt.Errorf("list Envoy's listeners: %w", err)
	}
	// Envoy lists each open listener as NAME::ADDRESS. The redirect listener is named http, and the main one https.
	if o.HTTPS.Redirect.IsValid() && !strings.Contains(list, "http::") {
		return "", listenerError("--redirect", o.HTTPS.Redirect)
	}
	switch {
	case strings.Contains(list, "https::"):
		return "https://" + o.Listener.String(), nil
	case w.startedWithoutCerts:
		return fmt.Sprintf("https://%s once --tls-dir has a certificate", o.Listener), nil
	}
	return "", listenerError("--listen", o.Listener)
}

// listenerError explains why Envoy is not listening on the address given by flag.
func listenerError(flag string, addr netip.AddrPort) error {
	return cmp.Or(checkAddressFree(flag, addr), fmt.Errorf("envoy has not opened %s %s: see its log above", flag, addr))
}

func httpGet(ctx context.Context, url string) (body string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return "", err
	}
	resp, err := (&http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, 8<<20))
	return string(b), err
}

// watch passes changed certificates to Envoy until ctx is done. It calls report whenever the set of problems changes.
func (w *certWatcher) watch(ctx context.Context, o envoy.Options, report func([]client.CertificateProblem)) {
	tick := time.NewTicker(certPollInterval)
	defer tick.Stop()
	var (
		coverage        = certCoverage{logger: w.logger}
		dirty           bool // Whether there are changes that have not been written yet.
		pollsUntilCheck int  // Polls left until Envoy's state is checked again.
		envoyProblems   map[string]string
		reported        []client.CertificateProblem
	)
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			dirty = w.certificates.Scan(now) || dirty
		}
		problems := w.certificates.LoggedProblems()
		if dirty {
			if err := w.writeFiles(o); err != nil { // The disk may be full, for example. The next poll retries.
				w.logger.Error("could not pass changed certificates to Envoy", "err", err)
				problems["--tls-dir"] = "could not pass changed certificates to Envoy: " + err.Error()
			} else {
				dirty, pollsUntilCheck = false, pollsAfterReload
				w.logger.Info("changed certificates loaded")
			}
		}
		if admin, ready := w.admin.Load().(string); ready {
			if pollsUntilCheck--; pollsUntilCheck < 0 {
				pollsUntilCheck, envoyProblems = pollsPerCheck, w.findEnvoyProblems(ctx,
					admin, o, &coverage, envoyProblems)
			}
		}
		maps.Copy(problems, envoyProblems)
		if current := sortedProblems(problems); !slices.Equal(current, reported) {
			reported = current
			report(current)
		}
	}
}

// findEnvoyProblems compares Envoy's listeners and routes with the certificates. It returns the problems by flag or
// host name, and logs only new ones.
func (w *certWatcher) findEnvoyProblems(
	ctx context.Context,
	admin string,
	o envoy.Options,
	coverage *certCoverage,
	previous map[string]string,
) map[string]string {
	problems, certificates := make(map[string]string), w.certificates.Certificates()
	// The listener opens only once it has a certificate, and by then another process may have taken its port.
	if list, err := httpGet(ctx, "http://"+admin+"/listeners"); err == nil &&
		len(certificates) > 0 && !strings.Contains(list, "https::") {
		if problems["--listen"] = listenerError("--listen", o.Listener).Error(); previous["--listen"] == "" {
			w.logger.Error("Envoy is not accepting HTTPS requests; fix the error and restart it",
				"err", problems["--listen"])
		}
	}
	if !o.Dynamic {
		return problems
	}
	for _, host := range coverage.report(ctx, admin, certificates) {
		problems[host] = "the host has a route but no certificate, so callers are rejected"
	}
	return problems
}

// sortedProblems returns the problems sorted by name, which puts flags and file paths before hosts.
func sortedProblems(byName map[string]string) (problems []client.CertificateProblem) {
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		problems = append(problems, client.CertificateProblem{Name: name, Text: byName[name]})
	}
	return problems
}

// replaceFile writes a file atomically. Envoy only notices a change to a watched file when it is renamed into place.
func replaceFile(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, content, nil)
}
