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

// staleAfter is the time without a renewal after which IsStale reports true.
const staleAfter = 24 * time.Hour

// ErrNotJoined means that the machine has not joined a fleet, so there is nothing to renew.
var ErrNotJoined = errors.New(
	"this machine has not joined a fleet: run `rollcall invite` on an EDS server to get the join command")

// Renew fetches the current certificates, gossip keys and EDS server addresses, and stores whatever has changed.
func (d Dir) Renew(ctx context.Context) (Report, error) {
	r := newRenewer(d)
	defer r.transport.CloseIdleConnections()
	return r.renew(ctx)
}

// renewer keeps a joined machine's credentials up to date. A renewal asks the EDS servers, in order until one answers,
// for the current CA certificates, gossip keys and server addresses, and saves any changes. It also requests a new
// machine certificate once a third of the old one's lifetime has passed. The connection is reused between renewals.
type renewer struct {
	dir       Dir
	transport *http.Transport
	key       []byte // The machine key with which the connection was opened.
}

func newRenewer(dir Dir) *renewer {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		config, err := certs.Client(certs.Files{
			PeerCA: dir.path(caFile),
			Cert:   dir.path(certFile),
			Key:    dir.path(keyFile),
		})
		if !reload.Usable(err) {
			return nil, err
		}
		return (&tls.Dialer{Config: config, NetDialer: dir.dialer()}).DialContext(ctx, network, addr)
	}
	return &renewer{dir: dir, transport: &http.Transport{DialTLSContext: dial, IdleConnTimeout: 2 * renewInterval}}
}

// dialer returns a dialer that connects from the machine's registered address, if the machine still has it. A machine
// with several addresses might otherwise use a different one.
func (d Dir) dialer() *net.Dialer {
	netDialer := &net.Dialer{}
	settings, _ := d.Settings() // After an error, the settings are empty.
	if ip, err := netip.ParseAddr(settings.Get(addrSetting)); err == nil && localaddr.Has(ip) {
		netDialer.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 0))
	}
	return netDialer
}

func (r *renewer) renew(ctx context.Context) (Report, error) {
	if !r.dir.Joined() {
		return Report{}, ErrNotJoined
	}
	settings, err := r.dir.Settings()
	if err != nil {
		return Report{}, err
	}
	key, keyPEM, err := r.dir.loadOrCreateKey()
	if err != nil {
		return Report{}, err
	}
	if !bytes.Equal(keyPEM, r.key) { // The machine has left and joined again.
		r.transport.CloseIdleConnections()
		r.key = keyPEM
	}
	var request Request
	if r.dir.certRenewalTime().Before(time.Now()) {
		if request.CSR, err = newCSR(key); err != nil {
			return Report{}, err
		}
	}
	var errs []error
	if len(settings.APIs()) == 0 {
		errs = append(errs,
			fmt.Errorf("%s lists no EDS server: run `rollcall leave`, and join again", r.dir.path(settingsFile)))
	}
	for _, server := range settings.APIs() {
		response, err := r.send(ctx, server, request)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		address := settings.Get(addrSetting)
		report := response.report(server, address)
		err = r.dir.save(response, keyPEM, address, false /* isJoin */)
		report.CertExpiry = r.dir.certExpiry()
		return report, err
	}
	return Report{}, errors.Join(errs...)
}

func (r *renewer) send(ctx context.Context, server string, request Request) (response Response, err error) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	req, err := newRequest(ctx, server, RenewPath, request)
	if err != nil {
		return response, err
	}
	// An empty value is not sent, but makes net/http retry if the idle connection was closed.
	req.Header["Idempotency-Key"] = []string{}
	resp, err := r.transport.RoundTrip(req)
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" { // This is a TLS alert.
		return response, fmt.Errorf("the EDS server at %s rejected this machine's certificate (%w): "+
			"it was revoked or has expired: run `rollcall leave`, and join again", server, err)
	}
	if err != nil {
		return response, fmt.Errorf("%w from the EDS server at %s: %w", errNoResponse, server, err)
	}
	return readResponse(server, resp)
}

// certificate returns the machine's certificate, or nil if it cannot be read.
func (d Dir) certificate() *x509.Certificate {
	list, _ := certs.Read(d.path(certFile))
	if len(list) == 0 {
		return nil
	}
	return list[0]
}

func (d Dir) certExpiry() time.Time {
	if c := d.certificate(); c != nil {
		return c.NotAfter
	}
	return time.Time{}
}

// certRenewalTime returns when the certificate is due for renewal, which is after a third of its lifetime.
func (d Dir) certRenewalTime() time.Time {
	c := d.certificate()
	if c == nil {
		return time.Time{}
	}
	return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) / 3)
}

// save writes the changes in a response to the directory. key is the machine key that the request used. isJoin is true
// for a join, and false for a renewal, which requires that the machine is still joined.
func (d Dir) save(response Response, key []byte, address string, isJoin bool) error {
	unlock, err := d.lock()
	if err != nil {
		return err
	}
	defer unlock()
	current, err := d.read(keyFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !bytes.Equal(current, key) || !isJoin && !d.Joined() {
		return ErrNotJoined // The machine has left since the request, and may have rejoined with a new key.
	}
	previous, err := d.Settings()
	if err != nil && !isJoin {
		return err
	}
	if response.Certificate != "" || isJoin {
		if err := d.saveCertificate(response.Certificate, key); err != nil {
			return err
		}
	}
	keysVersion := previous.keysVersion()
	if response.Role.HasGossipKeys() {
		if keysVersion, err = d.saveGossipKeys(response, keysVersion); err != nil {
			return err
		}
	}
	settings := newSettings(response, previous, address, keysVersion)
	files := d.renderEnvoyFiles(settings)
	files[caFile], files[edsPublicKeyFile] = []byte(response.CA), joinLines(response.EDSPublic)
	if isJoin { // From then on, the machine's EDS server maintains this file (see UpdateAuthority).
		files[authorityFile] = response.Authority
	}
	for name, content := range files {
		if err := d.write(name, content); err != nil {
			return err
		}
	}
	if err := d.write(settingsFile, settings.marshal()); err != nil {
		return err
	}
	// The file's modification time records the last renewal, so update it even if nothing has changed.
	return d.touch(settingsFile, settings.marshal())
}

// IsStale reports whether the credentials have not been renewed for a day, and this user could renew them. That happens
// on a workstation that has no long-running rollcall process.
func (d Dir) IsStale() bool { return d.notRenewedFor(staleAfter) && d.isWritable() }

// notRenewedFor reports whether the last renewal was longer ago than the given duration.
func (d Dir) notRenewedFor(duration time.Duration) bool {
	info, err := os.Stat(d.path(settingsFile))
	return err == nil && d != "" && time.Since(info.ModTime()) > duration
}

func joinLines(texts []string) []byte {
	if len(texts) == 0 {
		return nil
	}
	return []byte(strings.Join(texts, "\n") + "\n")
}

func (d Dir) saveCertificate(chain string, key []byte) error {
	if _, err := tls.X509KeyPair([]byte(chain), certs.NormalizePEM(key)); err != nil {
		return fmt.Errorf("the EDS server issued an unusable certificate: %w", err)
	}
	return d.write(certFile, []byte(chain))
}

// saveGossipKeys writes the gossip keys, unless the server's are older than this machine's. keysVersion is the version
// of this machine's keys, and the result is the version that it has afterwards.
func (d Dir) saveGossipKeys(response Response, keysVersion int64) (int64, error) {
	current, err := d.read(gossipKeyFile)
	missing := errors.Is(err, fs.ErrNotExist)
	if err != nil && !missing {
		return keysVersion, err
	}
	if !missing && response.Keys.Version < keysVersion {
		return keysVersion, nil
	}
	if slices.Equal(parseKeyLines(current), response.Keys.Keys) {
		return response.Keys.Version, nil
	}
	text := "# The pool's keys, the one to encrypt with first. Written by rollcall join.\n" +
		string(joinLines(response.Keys.Keys))
	return response.Keys.Version, d.write(gossipKeyFile, []byte(text))
}

func parseKeyLines(text []byte) (keys []string) {
	_ = textfile.Lines(text, func(line string) error { keys = append(keys, textfile.WithoutComment(line)); return nil })
	return keys
}
