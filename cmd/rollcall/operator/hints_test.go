package operator

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// enableAuth puts TLS, tokens and roles in front of r's API. It returns the address and a directory with
// certificates, an operator's token (ann.token) and a viewer's token (vera.token).
func (r *testAPI) enableAuth() (address, dir string) {
	r.Helper()
	dir = r.newCertDir()
	var lines []string
	for name, role := range map[string]auth.Role{"ann": auth.Operator, "vera": auth.Viewer} {
		token, line, err := auth.NewToken(auth.Identity{Name: name, Role: role})
		r.check(err)
		r.check(os.WriteFile(filepath.Join(dir, name+".token"), []byte(token), 0o600))
		lines = append(lines, line)
	}
	r.check(os.WriteFile(filepath.Join(dir, "tokens"), []byte(strings.Join(lines, "\n")), 0o600))
	who, err := auth.New(auth.Options{TokenFile: filepath.Join(dir, "tokens"), ClientCA: true, Files: new(reload.Watcher)})
	r.check(err)
	s := httptest.NewUnstartedServer(r.Locked(who))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	files := certs.Files{Cert: filepath.Join(dir, "eds.pem"), Key: filepath.Join(dir, "eds-key.pem"), PeerCA: filepath.Join(dir, "ca.pem")}
	s.TLS, err = certs.Server(files, tls.VerifyClientCertIfGiven, new(reload.Watcher), "h2", "http/1.1")
	r.check(err)
	s.StartTLS()
	r.Cleanup(s.Close)
	return s.Listener.Addr().String(), dir
}

// newCertDir returns a directory with certificates from a new CA.
func (r *testAPI) newCertDir() string {
	r.Helper()
	dir := r.TempDir()
	r.check(certs.Init(certs.InitOptions{Dir: dir, Validity: time.Hour}))
	return dir
}

func (r *testAPI) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func TestALockedServerIsOpenedWithTheFlagsThatErrorsName(t *testing.T) {
	r := newTestAPI(t)
	address, dir := r.enableAuth()
	other := r.newCertDir()
	ca, token := " --ca "+dir+"/ca.pem", " --token-file "+dir+"/ann.token"
	const unlocked = "services --server "
	r.runSteps(
		step{unlocked + "http://" + address, cli.ExitUsage, "speaks TLS, give its URL as https://" + address},
		step{unlocked + "https://" + address, cli.ExitFailed, "unknown authority (pass --ca"},
		step{unlocked + address + " --ca " + other + "/ca.pem", cli.ExitFailed, "(pass --ca"},
		step{unlocked + address + ca, cli.ExitFailed, "(pass --token-file, or --cert and --key)"},
		step{unlocked + address + ca + " --token-file " + dir + "/tokens", cli.ExitUsage, "--token-file"},
		step{unlocked + address + ca + " --cert " + other + "/operator.pem --key " + other + "/operator-key.pem", cli.ExitFailed, "(the server may not trust"},
		step{unlocked + address + ca + " --cert " + dir + "/operator.pem --key " + dir + "/operator-key.pem", cli.ExitFailed, "operator has no role: want"},
		step{unlocked + address + ca + token, 0, "web"},
		step{"drain web 1f0c0 --server " + address + ca + token, 0, "drain by ann"},
	)
}

func TestCertificateThatCannotBeReadIsNamedAndTheOthersCount(t *testing.T) {
	r := newTestAPI(t)
	address, dir := r.enableAuth()
	ca, err := os.ReadFile(dir + "/ca.pem")
	r.check(err)
	r.check(os.WriteFile(dir+"/bundle.pem", append(bytes.Replace(ca, []byte("\nM"), []byte("\n"), 1), ca...), 0o600))
	root, warned := newRoot(), new(bytes.Buffer)
	root.SetOut(io.Discard)
	root.SetErr(warned)
	root.SetArgs([]string{"services", "--server", address, "--ca", dir + "/bundle.pem", "--token-file", dir + "/ann.token"})
	if err := root.ExecuteContext(t.Context()); err != nil || !strings.Contains(warned.String(), "bundle.pem: line 1: the certificate there cannot be read") {
		t.Errorf("error %v, warning %q", err, warned)
	}
}

func TestHintsOnTheCertificateOfAServer(t *testing.T) {
	r := newTestAPI(t)
	ca, err := certs.NewCA("test", time.Hour)
	r.check(err)
	for hint, leaf := range map[string]certs.Leaf{
		"(pass --server with a name that is in the certificate)": {Name: "eds", Hosts: []string{"eds.test"}},
		"(renew the certificate in the server's --http-cert, or": {Name: "eds", Hosts: []string{"127.0.0.1"}, Validity: -time.Minute},
	} {
		cert, key, err := ca.Issue(leaf)
		r.check(err)
		dir := r.TempDir()
		r.check(errors.Join(os.WriteFile(dir+"/ca.pem", ca.PEM, 0o600), os.WriteFile(dir+"/eds.pem", cert, 0o600), os.WriteFile(dir+"/key.pem", key, 0o600)))
		s := httptest.NewUnstartedServer(r.Config.Handler)
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		s.TLS, err = certs.Server(certs.Files{Cert: dir + "/eds.pem", Key: dir + "/key.pem"}, tls.NoClientCert, new(reload.Watcher), "h2")
		r.check(err)
		s.StartTLS()
		defer s.Close()
		r.runSteps(step{"services --server " + s.Listener.Addr().String() + " --ca " + dir + "/ca.pem", cli.ExitFailed, hint})
	}
}

func TestUnreachableServerOfThisMachinePointsToItsUnit(t *testing.T) {
	refusedAt := func(ip string) error {
		return &net.OpError{Op: "dial", Addr: &net.TCPAddr{IP: net.ParseIP(ip), Port: 8080}, Err: syscall.ECONNREFUSED}
	}
	for _, tt := range []struct {
		servers string
		cause   error
		wantLog bool
	}{
		{"https://127.0.0.1:8080", refusedAt("127.0.0.1"), true},
		{"localhost", context.DeadlineExceeded, true},
		{"web-1.test", refusedAt("127.0.1.1"), true},
		{"203.0.113.7 [::1]:8080", refusedAt("203.0.113.7"), true},
		{"203.0.113.7", refusedAt("203.0.113.7"), false},
		{"web-2.test", context.DeadlineExceeded, false},
	} {
		err := errors.Join(client.ErrUnreachable, tt.cause)
		isLocal := includesThisMachine(strings.Fields(tt.servers), err)
		text := withHint(err, hintFacts{sentCert: true, isSaved: true, hasLocalUnit: isLocal}).Error()
		advisesChange := strings.Contains(text, "start one") || strings.Contains(text, "rollcall join")
		if strings.Contains(text, "journalctl -e -u rollcall-eds") != tt.wantLog || advisesChange == tt.wantLog {
			t.Errorf("%s: %s", tt.servers, text)
		}
	}
}
