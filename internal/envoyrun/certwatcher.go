package envoyrun

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/certdir"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyadmin"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/sds"
	"github.com/rollcall-fleet/rollcall/internal/sys/atomicfile"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// certPollInterval is how often --tls-dir is scanned for changes.
const certPollInterval = time.Second

// newCertWatcher creates the watcher for --https and --tls-dir, and points o.Bootstrap at its files and sockets. Without
// HTTPS it returns nil, which is a valid watcher that does nothing.
func newCertWatcher(o *Options) (*certWatcher, error) {
	if o.Bootstrap.HTTPS == nil {
		return nil, nil
	}
	dir, err := makePrivateDir("rollcall-https-*")
	if err != nil {
		return nil, fmt.Errorf("create a directory for Envoy's listeners: %w", err)
	}
	w := &certWatcher{logger: o.Logger, dir: dir, secrets: sds.New(), stop: func() {}}
	if w.secretsSocket, err = dir.listen("secrets"); err != nil {
		w.close()
		return nil, fmt.Errorf("open a socket for Envoy's certificates: %w", err)
	}
	https := *o.Bootstrap.HTTPS // The original belongs to the caller of Run.
	if o.AutoHTTPS {
		if w.auto, err = openAutoCerts(*o, dir); err != nil {
			w.close()
			return nil, err
		}
		https.ChallengesSocket = w.auto.challenges.Addr().String()
	}
	w.certificates = certdir.New(o.TLSDir, w.logger)
	https.SecretsSocket = w.secretsSocket.Addr().String()
	o.Bootstrap.HTTPS = &https
	o.Bootstrap.Followed.Listeners = w.listenersPath()
	return w, nil
}

// certWatcher lets `rollcall envoy run` renew and add HTTPS certificates without restarting Envoy.
//
// The watcher polls --tls-dir and receives the automatic certificates. It serves both kinds to Envoy by SDS, and writes the
// listeners that use them to a file that Envoy reloads. It also collects problems, such as an expired certificate, and
// reports them to an EDS server for `rollcall status`.
type certWatcher struct {
	certificates        *certdir.Dir
	auto                *autoCerts // Nil without --https.
	preferred           []string   // With --https, the names for which --tls-dir takes precedence.
	hasCerts            bool       // Whether Envoy was last given any certificate.
	logger              *slog.Logger
	dir                 *privateDir // Holds the listeners' file and the socket.
	secrets             *sds.Server
	secretsSocket       net.Listener
	listeners           []byte       // The content that was last written to the listeners' file.
	startedWithoutCerts bool         // Whether there was no certificate at startup.
	admin               atomic.Value // Address of Envoy's admin interface, set once Envoy is ready.
	stop                func()       // Stops the goroutines that start launched.

	generation     *generation                 // Nil without --reload-socket.
	served         atomic.Pointer[servedNames] // The names in the certificates that Envoy was last given.
	startupLoadErr error                       // The files of --tls-dir that could not be loaded at startup.
}

// listenersPath returns the file from which Envoy loads its listeners.
func (w *certWatcher) listenersPath() string { return filepath.Join(w.dir.path, "listeners.json") }

// scan reads --tls-dir, and reports whether Envoy needs an update.
func (w *certWatcher) scan(now time.Time) (changed bool) {
	changed = w.certificates.Scan(now)
	if w.auto == nil {
		return changed
	}
	own := w.certificates.Certificates()
	w.auto.SetOwnNames(selfSuppliedNames(own, now))
	before := w.preferred
	w.preferred = preferredNames(own, now)
	return changed || !slices.Equal(before, w.preferred)
}

// updateEnvoy passes the current certificates to Envoy. The secrets come first, because the listeners refer to them.
func (w *certWatcher) updateEnvoy(o envoy.Options) error {
	secrets := make(map[string]sds.Secret)
	https := *o.HTTPS
	https.Certificates = envoyCertificates(w.certificates.Sites(), func(c certdir.Certificate) envoy.Certificate {
		// The name stays the same over a renewal. Envoy would otherwise drain the connections that use the certificate.
		secrets[c.File] = sds.Secret{Chain: c.Chain, Key: c.PrivateKey}
		return envoy.Certificate{Followed: c.File}
	})
	if w.auto != nil {
		preferred := sitekeys.NewNames(w.preferred)
		https.Certificates = addAutoCertificates(https.Certificates, preferred, w.auto.Certificates(), secrets)
	}
	w.hasCerts = len(https.Certificates) > 0
	w.secrets.Set(secrets)
	o.HTTPS = &https
	listeners, err := envoy.Listeners(o)
	if err != nil {
		return err
	}
	if !bytes.Equal(listeners, w.listeners) {
		if err := replaceFile(w.listenersPath(), listeners); err != nil {
			return err
		}
		w.listeners = listeners
	}
	return w.publishNames()
}

// start passes the certificates to Envoy, and keeps them up to date until ctx is done. It reports certificate
// problems to one of the EDS server APIs that apis returns.
func (w *certWatcher) start(ctx context.Context, o envoy.Options, apis func() []string, g *generation) error {
	if w == nil {
		return nil
	}
	w.generation = g
	w.scan(time.Now())
	w.startupLoadErr = w.certificates.LoadErr()
	if err := w.updateEnvoy(o); err != nil {
		return err
	}
	w.startedWithoutCerts = !w.hasCerts
	// Envoy drains after ctx is done, and would log a warning for each certificate if the SDS server had stopped by then.
	untilClosed, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := w.secrets.Serve(untilClosed, w.secretsSocket); err != nil {
			w.logger.Error("cannot pass certificates to Envoy; reload or restart it", "err", err)
		}
	})
	if w.auto != nil {
		wg.Go(func() { w.auto.run(ctx, o.HTTPS.Challenges, w.logger) })
	}
	problems := latest.New[[]client.CertificateProblem]()
	var reported []client.CertificateProblem
	isSuccessor := g.isCandidate()
	if isSuccessor { // Even an empty list must be sent, to replace that of the previous generation.
		reported = sortedProblems(w.certificates.LoggedProblems())
		problems.Put(reported)
	}
	wg.Go(func() { w.watch(ctx, o, reported, problems.Put) })
	wg.Go(func() {
		if isSuccessor { // The EDS servers keep one report for all generations, so only the current one may send it.
			select {
			case <-g.tookOver:
			case <-ctx.Done():
				return
			}
		}
		(&certProblemReporter{servers: apis, envoy: o, logger: w.logger}).run(ctx, problems)
	})
	w.stop = func() {
		cancel()
		stopServing()
		wg.Wait()
	}
	return nil
}

// close stops the watcher and removes its files.
func (w *certWatcher) close() {
	if w == nil {
		return
	}
	w.stop()
	if w.secretsSocket != nil {
		_ = w.secretsSocket.Close() // It is already closed if the watcher was started.
	}
	if w.auto != nil {
		_ = w.auto.challenges.Close() // So is this one.
	}
	if err := w.dir.remove(); err != nil {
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
	list, err := envoyadmin.Get(ctx, admin, "/listeners")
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
	case w.startedWithoutCerts && w.auto != nil:
		return fmt.Sprintf("https://%s once a host has a certificate", o.Listener), nil
	case w.startedWithoutCerts:
		return fmt.Sprintf("https://%s once --tls-dir has a certificate", o.Listener), nil
	}
	return "", listenerError("--listen", o.Listener)
}

// watch passes changed certificates to Envoy until ctx is done. It calls report whenever the set of problems differs from
// the last one reported.
func (w *certWatcher) watch(
	ctx context.Context, o envoy.Options, reported []client.CertificateProblem, report func([]client.CertificateProblem),
) {
	tick := time.NewTicker(certPollInterval)
	defer tick.Stop()
	var (
		coverage        = certCoverage{logger: w.logger}
		dirty           bool // Whether there are changes that have not been written yet.
		pollsUntilCheck int  // Polls left until Envoy's state is checked again.
		envoyProblems   map[string]string
		fetched         <-chan struct{} // Nil without --https.
		autoProblem     string
	)
	if w.auto != nil {
		fetched = w.auto.Changed()
		coverage.isAutomatic = func(host string) bool { return w.auto.Thumbprint(host) != "" }
	}
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			dirty = w.scan(now) || dirty
		case <-fetched:
			dirty = true
		}
		problems := w.certificates.LoggedProblems()
		autoProblem = w.checkAuto(autoProblem)
		if autoProblem != "" {
			problems["--https"] = autoProblem
		}
		if dirty {
			if err := w.updateEnvoy(o); err != nil { // The disk may be full, for example. The next poll retries.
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
		for _, name := range w.secrets.Rejected() {
			problems[name] = "Envoy has rejected it, and says why in its log"
		}
		if current := sortedProblems(problems); !slices.Equal(current, reported) {
			reported = current
			report(current)
		}
	}
}

// checkAuto returns the current problem with the automatic certificates, and logs it if there was none before.
func (w *certWatcher) checkAuto(previous string) string {
	if w.auto == nil {
		return ""
	}
	problem := w.auto.Problem(time.Now())
	if problem != "" && previous == "" {
		w.logger.Warn("automatic certificates need attention", "err", problem)
	}
	return problem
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
	problems := make(map[string]string)
	// The listener opens only once it has a certificate, and by then another process may have taken its port.
	list, err := envoyadmin.Get(ctx, admin, "/listeners")
	if err == nil && w.hasCerts && !strings.Contains(list, "https::") {
		problems["--listen"] = listenerError("--listen", o.Listener).Error()
		if previous["--listen"] == "" {
			w.logger.Error("Envoy is not accepting HTTPS requests; fix the error and reload or restart it",
				"err", problems["--listen"])
		}
	}
	if !o.Dynamic {
		return problems
	}
	for _, host := range coverage.report(ctx, admin, w.currentNames().all()) {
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
