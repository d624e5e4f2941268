package notify

import (
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestSecretsAreReadAgain(t *testing.T) {
	r, dir := newReceiver(t), t.TempDir()
	write(t, filepath.Join(dir, "url"), r.URL+"/one\n")
	if err := os.Chmod(filepath.Join(dir, "url"), 0o644); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "authorization"), "Bearer one\n")
	n := newNotifier(t, "webhook_file: "+filepath.Join(dir, "url")+"\nauthorization_file: "+filepath.Join(dir, "authorization")+"\nbody: '\"{{status}}\"'")
	n.sees("web")
	n.run(t, 2*time.Minute)
	write(t, filepath.Join(dir, "url"), r.URL+"/two\n")
	write(t, filepath.Join(dir, "authorization"), "Bearer two\n")
	n.Files.Poll()
	for _, name := range []string{"url", "authorization"} { // for a moment they are empty
		write(t, filepath.Join(dir, name), "")
		n.Files.Poll()
	}
	n.sees()
	n.run(t, 2*time.Minute)
	if got, want := r.take(), []string{`/one Bearer one "firing"`, `/two Bearer two "resolved"`}; !slices.Equal(got, want) {
		t.Errorf("it is sent %q, want %q", got, want)
	}
	if log := n.log.String(); strings.Count(log, "chmod 600") != 2 {
		t.Errorf("it warns of no secret, or of one that is one: %s", log)
	}
}

// caPEM returns the PEM certificate of the CA that signed a server's certificate.
func caPEM(srv *httptest.Server) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw}))
}

func TestReceiverNeedsACertificateOfItsAuthority(t *testing.T) {
	var got atomic.Int32
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { got.Add(1) }))
	srv.Config.ErrorLog = log.New(io.Discard, "", 0)
	srv.StartTLS()
	defer srv.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	write(t, ca, caPEM(srv))
	for yaml, want := range map[string]int32{"webhook: " + srv.URL: 0, "webhook: " + srv.URL + "\nca_file: " + ca: 1} {
		n := newNotifier(t, yaml)
		n.sees("web")
		n.run(t, 62*time.Second)
		if sent := got.Swap(0); sent != want {
			t.Errorf("%s: %d messages, want %d: %s", yaml, sent, want, n.log.String())
		}
	}
}
