package eds

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

func TestStatusReportsAnExpiredServerCertificateUntilItIsRenewed(t *testing.T) {
	ca, err := certs.NewCA("test", 0)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	files := certs.Files{Cert: filepath.Join(dir, "eds.pem"), Key: filepath.Join(dir, "eds-key.pem"), PeerCA: filepath.Join(dir, "ca.pem")}
	issue := func(life time.Duration) {
		t.Helper()
		cert, key, err := ca.Issue(certs.Leaf{Name: "eds", Hosts: []string{"localhost"}, Validity: life})
		if err != nil {
			t.Fatal(err)
		}
		for path, content := range map[string][]byte{files.Cert: cert, files.Key: key, files.PeerCA: ca.PEM} {
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	issue(-time.Minute)
	options := Options{Access: Access{XDS: files}}
	s := startServer(t, options)
	if err := options.CheckFiles(); err == nil || !strings.Contains(err.Error(), "--xds-cert "+files.Cert+" expired on ") {
		t.Errorf("CheckFiles returned %v, want an error about the expired certificate", err)
	}
	found := func() (kinds []finding.Kind) {
		for _, p := range problems(t, s) {
			kinds = append(kinds, finding.Kind(p.Kind))
		}
		return kinds
	}
	if kinds := found(); len(kinds) != 1 || kinds[0] != finding.KindCertExpired {
		t.Errorf("the status reports %v, want only the expired certificate", kinds)
	}
	issue(time.Hour)
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(30 * time.Second); len(found()) > 0; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("the status reports %v after the renewal, want no problems", found())
		}
	}
	if err := options.CheckFiles(); err != nil {
		t.Errorf("CheckFiles returned %v after the renewal, want nil", err)
	}
}

func TestCertificateExpiryIsLoggedDailyUntilRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		began := time.Now()
		certificates := func() []status.Certificate { // The certificate expires after 36 hours, and is renewed after 3 days.
			cert := status.Certificate{Flag: "--http-cert", File: "eds.pem", NotBefore: began.Add(-30 * day), NotAfter: began.Add(36 * time.Hour)}
			if time.Since(began) >= 3*day {
				cert.NotBefore, cert.NotAfter = began.Add(3*day), began.Add(300*day)
			}
			return []status.Certificate{cert}
		}
		var logged []string
		handler := slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.MessageKey {
				message, _, _ := strings.Cut(a.Value.String(), ",")
				message, _, _ = strings.Cut(message, ":")
				logged = append(logged, fmt.Sprint(time.Since(began), " ", message))
			}
			return a
		}})
		ctx, cancel := context.WithTimeout(t.Context(), 9*day)
		defer cancel()
		warnAboutCertificates(ctx, certificates, slog.New(handler))
		const soon, expired = " certificate of this server expires soon", " certificate of this server has expired"
		if want := []string{"0s" + soon, "24h0m0s" + soon, "36h0m0s" + expired, "60h0m0s" + expired}; !slices.Equal(logged, want) {
			t.Errorf("the log has %q, want %q", logged, want)
		}
	})
}
