package certs

import (
	"bytes"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// A bundle of two CAs, of which the first is saved in many ways.
func TestBundlesAreReadAsTheyAreSaved(t *testing.T) {
	p, other := newTLSFixture(t), newCA(t)
	lines := strings.SplitAfter(strings.TrimSpace(string(p.ca.PEM)), "\n")
	last := len(lines) - 1
	lines[last] += "\n"
	without := func(n int) string { return strings.Join(slices.Delete(slices.Clone(lines), n, n+1), "") }
	for name, tt := range map[string]struct {
		first, want string // in the error; "": both count
	}{
		"as it is":                   {string(p.ca.PEM), ""},
		"with a byte order mark":     {"\ufeff" + string(p.ca.PEM), ""},
		"with Windows' line ends":    {strings.ReplaceAll(string(p.ca.PEM), "\n", "\r\n"), ""},
		"indented":                   {"  " + strings.ReplaceAll(string(p.ca.PEM), "\n", "\n\t"), ""},
		"from a web page":            {strings.ReplaceAll(string(p.ca.PEM), " ", "\u00a0"), ""},
		"as a text of JSON":          {strconv.Quote(string(p.ca.PEM)) + "\n", "line 1: the certificate there cannot be read: it is in quotes"},
		"without a line end":         {strings.TrimSpace(string(p.ca.PEM)), ""},
		"with text":                  {"# our CA\n\n" + string(p.ca.PEM) + "and the next\n", ""},
		"with a key":                 {string(p.ca.KeyPEM) + string(p.ca.PEM), ""},
		"without its first line":     {without(0), ": the certificate there cannot be read: a line of it is missing"},
		"without a line":             {without(3), "line 1: the certificate there cannot be read: "},
		"without its last line":      {without(last), "line 1: the certificate there cannot be read: a line of it is missing"},
		"glued to a key":             {strings.TrimSpace(string(p.ca.PEM)) + string(p.ca.KeyPEM), ""},
		"after text, without a line": {"a\nb\n" + without(3), "line 3: the certificate there cannot be read: "},
		"of OpenSSL's own kind":      {strings.ReplaceAll(string(p.ca.PEM), "CERT", "TRUSTED CERT"), "line 1: the certificate there cannot be read: it is a TRUSTED CERTIFICATE"},
	} {
		t.Run(name, func(t *testing.T) {
			p.write(p.files.PeerCA, []byte(tt.first+string(other.PEM)))
			server := p.server(tls.RequireAndVerifyClientCert)
			for ca, in := range map[*CA]bool{other: true, p.ca: tt.want == ""} {
				c, err := connect(server, p.client(ca, Leaf{Name: "envoy"}))
				if c.close(); (err == nil) != in {
					t.Errorf("the client of the first CA: %t, error %v", ca == p.ca, err)
				}
			}
			_, err := Server(p.files, tls.RequireAndVerifyClientCert, &reload.Watcher{Strict: true})
			if _, e := Client(Files{PeerCA: p.files.PeerCA}); (e == nil) != (err == nil) || !reload.Usable(e) {
				t.Errorf("a server says %v, a client %v", err, e)
			}
			if (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
				t.Errorf("a check says %v, want %q", err, tt.want)
			}
			if log := p.log.take(); strings.Contains(log, "level=WARN") != (err != nil) {
				t.Errorf("a start logs %q", log)
			}
		})
	}
}

func TestChainsAndKeysAreReadAsTheyAreSaved(t *testing.T) {
	p := newTLSFixture(t)
	cert, key, err := p.ca.Issue(Leaf{Name: "eds", Hosts: []string{"eds.test"}})
	if err != nil {
		t.Fatal(err)
	}
	p.write(p.files.Cert, append([]byte("\ufeff"), cert...))
	p.write(p.files.Key, append([]byte("\ufeff"), key...))
	p.server(tls.NoClientCert)
	if log := p.log.take(); log != "" {
		t.Errorf("it logs %s", log)
	}
	p.write(p.files.Cert, append(cert, bytes.Replace(p.ca.PEM, []byte("\n"), nil, 1)...))
	if _, err := Server(p.files, tls.NoClientCert, &reload.Watcher{Strict: true}); err == nil || !strings.Contains(err.Error(), p.files.Cert+": line ") {
		t.Errorf("a chain with a damaged authority: %v", err)
	}
}

// Envoy, gRPC and OpenSSL skip what is indented or follows a byte order mark.
func TestPlainIsACopyWhereOtherProgramsSkipACertificate(t *testing.T) {
	ca, other := newCA(t), newCA(t)
	both := string(ca.PEM) + string(other.PEM)
	path := filepath.Join(t.TempDir(), "ca.pem")
	for file, want := range map[string]string{both: "", "# text\n" + both: "", "\ufeff" + both: both, " " + both: both, both[1:]: ""} {
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := NormalizedCopy(path); string(got) != want || err != nil {
			t.Errorf("%q: %q, %v", file, got, err)
		}
	}
	if _, err := NormalizedCopy(path + "x"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
}
