package upstream_test

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/upstream"
)

func logTo(log *logBuffer) upstream.Option {
	return upstream.WithLogger(slog.New(slog.NewTextHandler(log, nil)))
}

func TestHiddenHealthHandlerIsReported(t *testing.T) {
	t.Parallel()
	withHealth := upstream.WithHealth(func(context.Context) error { return nil })
	for name, tt := range map[string]struct {
		pattern   string
		opts      []upstream.Option
		isHealthz bool
		warns     bool
	}{
		"the path":             {pattern: "/healthz", warns: true},
		"with a method":        {pattern: "GET /healthz", warns: true},
		"a chosen path":        {pattern: "/up", opts: []upstream.Option{upstream.WithHealthPath("/up")}, warns: true},
		"another path":         {pattern: "/healthz", opts: []upstream.Option{upstream.WithHealthPath("/up")}},
		"everything":           {pattern: "/"},
		"a wildcard":           {pattern: "/{page}"},
		"a subtree":            {pattern: "/healthz/"},
		"WithHealth":           {pattern: "/healthz", opts: []upstream.Option{withHealth}},
		"a TCP check":          {pattern: "/healthz", opts: []upstream.Option{upstream.WithProbe(fleet.ProbeTCP)}},
		"Registration.Healthz": {pattern: "/healthz", isHealthz: true},
	} {
		log, mux, handler := new(logBuffer), http.NewServeMux(), http.NotFoundHandler()
		reg := register(t, listen(t), shop, append(tt.opts, logTo(log))...)
		if tt.isHealthz {
			handler = reg.Healthz()
		}
		mux.Handle(tt.pattern, handler)
		reg.Handler(mux)
		if strings.Contains(log.String(), "pass its check to WithHealth") != tt.warns {
			t.Errorf("%s: the log has\n%s", name, log)
		}
	}
}

func TestLogAdvisesOptionsInTheLibraryAndFlagsInCommands(t *testing.T) {
	t.Parallel()
	o := observe(t, gossip.Options{Keys: [][]byte{make([]byte, 32)}})
	for want, ctx := range map[string]context.Context{
		"pass WithKeyFile":       t.Context(),
		"pass --gossip-key-file": opterr.ForCommand(t.Context()),
	} {
		log := new(logBuffer)
		reg, err := upstream.Register(ctx, listen(t), shop, o.seed(), logTo(log))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = reg.Close() })
		log.await(t, want)
	}
}

func TestErrorForAMissingFileMentionsItsOption(t *testing.T) {
	t.Parallel()
	_, err := upstream.Register(t.Context(), listen(t), shop, upstream.WithEDSKeyFile(filepath.Join(t.TempDir(), "none")))
	wantError(t, err, "WithEDSKeyFile")
	if !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%v does not wrap fs.ErrNotExist", err)
	}
}
