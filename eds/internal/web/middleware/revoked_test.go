package middleware

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// logFunc is a log destination that calls a function with each line.
type logFunc func(line string)

func (f logFunc) Write(line []byte) (int, error) {
	f(string(line))
	return len(line), nil
}

// Writing a log line can block, and the request must not be able to finish in the meantime.
func TestARevokedRequestIsCanceledBeforeThatIsLogged(t *testing.T) {
	token, line, err := auth.NewToken(auth.Identity{Name: "olaf", Role: auth.Operator})
	if err != nil {
		t.Fatal(err)
	}
	_, otherLine, err := auth.NewToken(auth.Identity{Name: "olga", Role: auth.Operator})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte(line), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		files := &reload.Watcher{Logger: slog.New(slog.DiscardHandler)}
		authenticator, err := auth.New(auth.Options{TokenFile: path, Files: files})
		if err != nil {
			t.Fatal(err)
		}
		go files.Run(t.Context())

		running, errWhenLogged := make(chan context.Context, 1), make(chan error, 1)
		logger := slog.New(slog.NewTextHandler(logFunc(func(line string) {
			if strings.Contains(line, "request ended") {
				errWhenLogged <- (<-running).Err()
			}
		}), nil))
		handler := New(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			running <- r.Context()
			if err := os.WriteFile(path, []byte(otherLine), 0o600); err != nil {
				t.Error(err)
				return
			}
			if <-errWhenLogged == nil {
				t.Error("the log says that the request has ended, but it is not canceled")
			}
		}), Options{Auth: authenticator, Logger: logger})

		r, w := httptest.NewRequest(http.MethodPut, "http://localhost/edsservice/a", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+token)
		handler.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			t.Errorf("the request did not reach the handler: status %d", w.Code)
		}
	})
}
