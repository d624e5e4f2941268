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
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// certPollInterval is how often --tls-dir is scanned for changes.
const certificatesEvery = time.Second

// newCertWatcher creates the watcher for --tls-dir and points o at the files that it will write. Without --tls-dir it
// returns nil, which is a valid watcher that does nothing.
func (h *httpsFlags) open(o *envoy.Options) (*edge, error) {
	if h.dir == "" {
		return nil, nil
	}
	files, held, err := lastingTemp("rollcall-https-*")
	if err != nil {
		return nil, fmt.Errorf("make a folder for the listeners of envoy: %w", err)
	}
	e := &edge{logger: new(cli.LogFlags).Logger(), dir: files, held: held, written: make(map[string]string), names: make(map[string]string), stop: func() {}}
	e.certificates = certdir.New(string(h.dir), e.logger)
	o.HTTPS, o.Followed.Listeners = &h.https, e.listeners()
	return e, nil
}

// makeLockedTempDir creates a temporary directory and locks it until dirLock is closed. systemd-tmpfiles removes old
// directories unless they are locked (see Age in tmpfiles.d(5)), and Envoy would miss the next certificate renewal if
// the directory were recreated.
func lastingTemp(pattern string) (dir string, held *os.File, err error) {
	if dir, err = os.MkdirTemp("", pattern); err != nil {
		return "", nil, err
	}
	if held, err = os.Open(dir); err != nil {
		return "", nil, errors.Join(err, os.Remove(dir))
	}
	_ = syscall.Flock(int(held.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) // #nosec G115 -- descriptors are small; some file systems have no locks
	return dir, held, nil
}

// certWatcher watches --tls-dir and keeps up to date the xDS files from which Envoy loads its HTTPS listeners and
// certificates. This lets certificates be renewed or added without restarting Envoy.
type edge struct {
	certificates *certdir.Folder
	logger       *slog.Logger
	dir          string            // Temporary directory that holds the xDS files.
	held         *os.File          // Protects dir from systemd-tmpfiles while it is open.
	written      map[string]string // Last content written, by path.
	names        map[string]string // Path of each generated secret file, by its source file in --tls-dir.
	bare         bool              // Whether --tls-dir had no certificate at startup.
	admin        atomic.Value      // Address of Envoy's admin interface, set once Envoy is ready.
	stop         func()            // Stops the goroutines that start launched.
}

// listenersPath returns the file from which Envoy loads its listeners.
func (e *edge) listeners() string { return filepath.Join(e.dir, "listeners.json") }

// writeFiles writes the files whose content has changed. Certificates come first, because the listeners refer to them.
func (e *edge) write(o envoy.Options) error {
	var wrong []error
	put := func(path string, content []byte, err error) {
		if err == nil && e.written[path] != string(content) {
			err = replace(path, content)
		}
		if err != nil {
			wrong = append(wrong, err)
			return
		}
		e.written[path] = string(content)
	}
	https := *o.HTTPS
	https.Certificates = nil
	for _, c := range shown(e.certificates.Certificates()) {
		name := e.names[c.File]
		if name == "" {
			name = filepath.Join(e.dir, strconv.Itoa(len(e.names)+1), "certificate.json")
			e.names[c.File] = name
		}
		content, err := envoy.CertificateFile(name, c.Chain, c.ItsKey)
		put(name, content, err)
		https.Certificates = append(https.Certificates, envoy.Certificate{Names: c.Names, Followed: name})
	}
	o.HTTPS = &https
	content, err := envoy.Listeners(o)
	put(e.listeners(), content, err)
	return errors.Join(wrong...)
}

// start writes the files and keeps them up to date until close is called. It reports certificate problems to one of the
// EDS server APIs that apis returns.
func (e *edge) start(ctx context.Context, o envoy.Options, apis func() []string) error {
	if e == nil {
		return nil
	}
	e.certificates.Look(time.Now())
	e.bare = len(e.certificates.Certificates()) == 0
	if err := e.write(o); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var following sync.WaitGroup
	problems := latest.New[[]client.CertificateProblem]()
	following.Go(func() { e.follow(ctx, o, problems.Put) })
	following.Go(func() { (&reporter{servers: apis, envoy: o, logger: e.logger}).run(ctx, problems) })
	e.stop = func() { cancel(); following.Wait() }
	return nil
}

// close stops the watcher and removes its files.
func (e *edge) close() {
	if e == nil {
		return
	}
	e.stop()
	if err := errors.Join(os.RemoveAll(e.dir), e.held.Close()); err != nil {
		e.logger.Warn("files for Envoy not removed", "err", err)
	}
}

// listenerAddress returns the address at which Envoy accepts requests, for display. It returns an error if Envoy failed
// to open a listener. That needs checking here because Envoy keeps running when a listener from a watched file fails,
// whereas it exits when a listener from its bootstrap fails.
func (e *edge) opened(ctx context.Context, admin string, o envoy.Options) (string, error) {
	if e == nil {
		return o.Listener.String(), nil
	}
	defer e.admin.Store(admin)
	list, err := get(ctx, "http://"+admin+"/listeners")
	if err != nil {
		return "", fmt.Errorf("ask envoy for its listeners: %w", err)
	}
	if o.HTTPS.Redirect.IsValid() && !strings.Contains(list, "http::") {
		return "", closed("--redirect", o.HTTPS.Redirect)
	}
	switch {
	case strings.Contains(list, "https::"):
		return "https://" + o.Listener.String(), nil
	case e.bare:
		return fmt.Sprintf("https://%s once --tls-dir has a certificate", o.Listener), nil
	}
	return "", closed("--listen", o.Listener)
}

// listenerError explains why Envoy is not listening on the address given by flag.
func closed(flag string, addr netip.AddrPort) error {
	return cmp.Or(taken(flag, addr), fmt.Errorf("envoy has not opened %s %s: see its log above", flag, addr))
}

func get(ctx context.Context, url string) (body string, err error) {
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
func (e *edge) follow(ctx context.Context, o envoy.Options, report func([]client.CertificateProblem)) {
	tick := time.NewTicker(certificatesEvery)
	defer tick.Stop()
	var (
		bare     = uncovered{logger: e.logger}
		due      bool // Whether there are changes that have not been written yet.
		wait     int  // Polls left until Envoy's state is checked again.
		ofEnvoy  map[string]string
		reported []client.CertificateProblem
	)
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			due = e.certificates.Look(now) || due
		}
		wrong := e.certificates.Lasting()
		if due {
			if err := e.write(o); err != nil { // The disk may be full, for example. The next poll retries.
				e.logger.Error("changed certificates not passed to Envoy", "err", err)
				wrong["--tls-dir"] = "changed certificates are not passed to Envoy: " + err.Error()
			} else {
				due, wait = false, takenAfter
				e.logger.Info("changed certificates loaded")
			}
		}
		if admin, ready := e.admin.Load().(string); ready {
			if wait--; wait < 0 {
				wait, ofEnvoy = comparedEvery, e.compare(ctx, admin, o, &bare, ofEnvoy)
			}
		}
		maps.Copy(wrong, ofEnvoy)
		if is := problemsOf(wrong); !slices.Equal(is, reported) {
			reported = is
			report(is)
		}
	}
}

// findEnvoyProblems compares Envoy's listeners and routes with the certificates. It returns the problems by flag or
// host name, and logs only new ones.
func (e *edge) compare(ctx context.Context, admin string, o envoy.Options, bare *uncovered, before map[string]string) map[string]string {
	wrong, certificates := make(map[string]string), e.certificates.Certificates()
	// The listener opens only once it has a certificate, and by then another process may have taken its port.
	if list, err := get(ctx, "http://"+admin+"/listeners"); err == nil && len(certificates) > 0 && !strings.Contains(list, "https::") {
		if wrong["--listen"] = closed("--listen", o.Listener).Error(); before["--listen"] == "" {
			e.logger.Error("Envoy takes no requests by HTTPS: mend it, and start again", "err", wrong["--listen"])
		}
	}
	if !o.Dynamic {
		return wrong
	}
	for _, host := range bare.report(ctx, admin, certificates) {
		wrong[host] = "the host has a route and no certificate: callers are refused"
	}
	return wrong
}

// sortedProblems returns the problems sorted by name, which puts flags and file paths before hosts.
func problemsOf(wrong map[string]string) (problems []client.CertificateProblem) {
	for _, name := range slices.Sorted(maps.Keys(wrong)) {
		problems = append(problems, client.CertificateProblem{Name: name, Text: wrong[name]})
	}
	return problems
}

// defaultCertFirst moves certificates for IP addresses to the front. Envoy presents the first certificate to callers
// that send no server name (SNI).
func shown(all []certdir.Certificate) []certdir.Certificate {
	slices.SortStableFunc(all, func(a, b certdir.Certificate) int {
		switch {
		case a.IP == b.IP:
			return 0
		case a.IP:
			return -1
		}
		return 1
	})
	return all
}

// replaceFile writes a file atomically. Envoy only notices a change to a watched file when it is renamed into place.
func replace(path string, content []byte) error {
	next := path + ".next"
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(next, content, 0o600); err != nil {
		return err
	}
	return os.Rename(next, path)
}
