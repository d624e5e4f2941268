package middleware

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// viewer returns the token of vera, who may only read, and what knows it.
func viewer(t *testing.T) (token string, who *auth.Authenticator) {
	t.Helper()
	token, line, err := auth.NewToken(auth.Identity{Name: "vera", Role: auth.Viewer})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte(line), 0o600); err != nil {
		t.Fatal(err)
	}
	who, err = auth.New(auth.Options{TokenFile: path, Files: new(reload.Watcher)})
	if err != nil {
		t.Fatal(err)
	}
	return token, who
}

func TestDeniedAccessIsLoggedWithWhoFromWhereAndWhat(t *testing.T) {
	token, who := viewer(t)
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		handler := New(http.NotFoundHandler(), Options{Auth: who, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		ask := func(remote, authorization string) {
			r := httptest.NewRequest("PUT", "http://localhost/edsservice/web", nil)
			r.RemoteAddr = remote
			r.Header.Set("Authorization", authorization)
			handler.ServeHTTP(httptest.NewRecorder(), r)
		}
		wants := func(lines int, text string) {
			t.Helper()
			if got := log.String(); strings.Count(got, `level=WARN msg="access denied"`) != lines || !strings.Contains(got, text) {
				t.Errorf("want %d lines and %s in\n%s", lines, text, got)
			}
			log.Reset()
		}
		ask("10.0.0.7:4000", "Bearer "+token)
		wants(1, `actor=vera remote=10.0.0.7:4000 method=PUT path=/edsservice/web reason="vera may not do that: want role operator"`)
		ask("10.0.0.7:4000", "Bearer rollcall_wrong")
		wants(1, `actor="" remote=10.0.0.7:4000 method=PUT path=/edsservice/web reason="the token is not known here"`)
		for range 100 {
			ask("10.0.0.7:4000", "")
		}
		wants(denialBurst-2, "authentication is required")
		ask("10.0.0.8:4000", "")
		wants(1, "remote=10.0.0.8:4000")
		time.Sleep(time.Second)
		ask("10.0.0.7:4000", "")
		wants(1, "left_out=97")
	})
}
