package joinclient

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
)

const staleAfter = 24 * time.Hour

// ErrNotJoined means that there is nothing to renew.
var ErrNotJoined = errors.New("this machine has not joined a fleet: `rollcall invite` on an EDS server prints the line for it")

// Renew gets what has changed since the machine has joined: certificates, keys, and where the EDS servers are.
func (f Folder) Renew(ctx context.Context) (Report, error) {
	r := newRenewer(f)
	defer r.http.CloseIdleConnections()
	return r.renew(ctx)
}

// renewer keeps its connection from one time to the next.
type renewer struct {
	folder Folder
	http   *http.Transport
	key    []byte // the machine's, by which the connection was opened
}

func newRenewer(f Folder) *renewer {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		config, err := certs.Client(certs.Files{PeerCA: f.path(caFile), Cert: f.path(certFile), Key: f.path(keyFile)})
		if !reload.Usable(err) {
			return nil, err
		}
		return (&tls.Dialer{Config: config, NetDialer: f.dialer()}).DialContext(ctx, network, addr)
	}
	return &renewer{folder: f, http: &http.Transport{DialTLSContext: dial, IdleConnTimeout: 2 * renewEvery}}
}

// dialer connects from the address at which others reach this machine, if it still has that: it may have several.
func (f Folder) dialer() *net.Dialer {
	d := &net.Dialer{}
	settings, _ := f.Settings() // or none
	if ip, err := netip.ParseAddr(settings.One(addrSetting)); err == nil && localaddr.Has(ip) {
		d.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 0))
	}
	return d
}

func (r *renewer) renew(ctx context.Context) (Report, error) {
	if !r.folder.Joined() {
		return Report{}, ErrNotJoined
	}
	settings, err := r.folder.Settings()
	if err != nil {
		return Report{}, err
	}
	key, text, err := r.folder.key()
	if err != nil {
		return Report{}, err
	}
	if !bytes.Equal(text, r.key) { // the machine has left, and joined again
		r.http.CloseIdleConnections()
		r.key = text
	}
	var request Request
	if r.folder.renewsAt().Before(time.Now()) {
		if request.CSR, err = csr(key); err != nil {
			return Report{}, err
		}
	}
	var errs []error
	if len(settings.APIs()) == 0 {
		errs = append(errs, fmt.Errorf("%s names no EDS server: `rollcall leave`, and join again", r.folder.path(settingsFile)))
	}
	for _, server := range settings.APIs() {
		answer, err := r.ask(ctx, server, request)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		address := settings.One(addrSetting)
		report := answer.report(server, address)
		err = r.folder.keep(answer, text, address, false)
		report.Until = r.folder.until()
		return report, err
	}
	return Report{}, errors.Join(errs...)
}

func (r *renewer) ask(ctx context.Context, server string, asked Request) (a Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	req, err := newRequest(ctx, server, RenewPath, asked)
	if err != nil {
		return a, err
	}
	req.Header["Idempotency-Key"] = []string{} // has net/http send it again if the kept connection has ended, and is not sent
	resp, err := r.http.RoundTrip(req)
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" { // an alert of TLS
		return a, fmt.Errorf("the EDS server at %s refuses the certificate of this machine (%w): it was thrown out of the fleet, or has ended: `rollcall leave`, and join again", server, err)
	}
	if err != nil {
		return a, fmt.Errorf("%w from the EDS server at %s: %w", errLost, server, err)
	}
	return readAnswer(server, resp)
}

// certificate returns the machine's own one; nil if it cannot be read.
func (f Folder) certificate() *x509.Certificate {
	list, _ := certs.Read(f.path(certFile))
	if len(list) == 0 {
		return nil
	}
	return list[0]
}

func (f Folder) until() time.Time {
	if c := f.certificate(); c != nil {
		return c.NotAfter
	}
	return time.Time{}
}

// renewsAt is after a third of the certificate's life.
func (f Folder) renewsAt() time.Time {
	c := f.certificate()
	if c == nil {
		return time.Time{}
	}
	return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) / 3)
}

// keep writes what is new in an answer for a key. It is the machine's first one, or the machine has joined.
func (f Folder) keep(a Answer, key []byte, address string, first bool) error {
	unlock, err := f.lock()
	if err != nil {
		return err
	}
	defer unlock()
	is, err := f.read(keyFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !bytes.Equal(is, key) || !first && !f.Joined() {
		return ErrNotJoined // any more, or as another machine
	}
	before, err := f.Settings()
	if err != nil && !first {
		return err
	}
	if a.Certificate != "" || first {
		if err := f.keepCertificate(a.Certificate, key); err != nil {
			return err
		}
	}
	since := before.since()
	if a.Role.Member() {
		if since, err = f.keepKeys(a, since); err != nil {
			return err
		}
	}
	settings := settingsOf(a, before, address, since)
	files := f.envoyFiles(settings)
	files[caFile], files[publicFile], files[authorityFile] = []byte(a.CA), lines(a.EDSPublic), a.Authority
	for name, content := range files {
		if err := f.write(name, content); err != nil {
			return err
		}
	}
	if err := f.write(settingsFile, settings.text()); err != nil {
		return err
	}
	return f.touch(settingsFile, settings.text())
}

// Stale reports whether nothing renews what the machine has, and this user may: a person's machine may have no program that runs for long.
func (f Folder) Stale() bool { return f.renewedBefore(staleAfter) && f.writable() }

// renewedBefore reports whether the machine has renewed for the last time longer ago than that.
func (f Folder) renewedBefore(ago time.Duration) bool {
	info, err := os.Stat(f.path(settingsFile))
	return err == nil && f != "" && time.Since(info.ModTime()) > ago
}

func lines(texts []string) []byte {
	if len(texts) == 0 {
		return nil
	}
	return []byte(strings.Join(texts, "\n") + "\n")
}

func (f Folder) keepCertificate(chain string, key []byte) error {
	if _, err := tls.X509KeyPair([]byte(chain), certs.Text(key)); err != nil {
		return fmt.Errorf("the certificate that the EDS server has made cannot be used: %w", err)
	}
	return f.write(certFile, []byte(chain))
}

// keepKeys writes the gossip keys unless the server has missed a change that this machine knows, and returns the newest one that it knows.
func (f Folder) keepKeys(a Answer, since int64) (int64, error) {
	is, err := f.read(gossipFile)
	missing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !missing {
		return since, err
	}
	if !missing && a.Keys.Since < since {
		return since, nil
	}
	if slices.Equal(keysIn(is), a.Keys.Keys) {
		return a.Keys.Since, nil
	}
	text := "# The pool's keys, the one to encrypt with first. Written by rollcall join.\n" + string(lines(a.Keys.Keys))
	return a.Keys.Since, f.write(gossipFile, []byte(text))
}

func keysIn(text []byte) (keys []string) {
	_ = textfile.Lines(text, func(line string) error { keys = append(keys, textfile.WithoutComment(line)); return nil })
	return keys
}
