package certs

import (
	"crypto/tls"
	"encoding/binary"
	"os"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

func TestCertificatesAreTheSameHoweverTheirFilesAreSaved(t *testing.T) {
	p := newTLSFixture(t)
	files := make(map[string]string)
	for _, path := range []string{p.files.Cert, p.files.Key, p.files.PeerCA} {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		files[path] = string(b)
	}
	for name := range textfiletest.Variants("") {
		for path, clean := range files {
			p.write(path, []byte(textfiletest.Variants(clean)[name]))
		}
		c, err := connect(p.server(tls.RequireAndVerifyClientCert), p.client(p.ca, Leaf{Name: "envoy"}))
		c.close()
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := Client(p.files); err != nil {
			t.Errorf("%s: a client has %v", name, err)
		}
	}
}

func TestOnlyTheCommentsOfAPEMFileMayBeInAnotherEncoding(t *testing.T) {
	p := newTLSFixture(t)
	p.write(p.files.PeerCA, []byte("# Z\xfcrich\n"+string(p.ca.PEM)))
	if _, err := Read(p.files.PeerCA); err != nil {
		t.Errorf("with a comment in Windows-1252: %v", err)
	}
	p.write(p.files.PeerCA, []byte(textfiletest.UTF16(string(p.ca.PEM), binary.LittleEndian)))
	if _, err := Read(p.files.PeerCA); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
		t.Errorf("UTF-16 without a mark gives %v, want the advice to save it as UTF-8", err)
	}
}
