package e2e

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/upstream"
)

// upgraderEnv turns the test binary into a program that uses the library and upgrades connections.
// It has the address to serve, the seed, the pool and the shutdown timeout.
const upgraderEnv = "ROLLCALL_E2E_UPGRADER"

// playUpgrader returns true in such a process, after SIGTERM.
func playUpgrader() bool {
	values := strings.Split(os.Getenv(upgraderEnv), ",")
	if len(values) != 4 {
		return false
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	timeout, _ := time.ParseDuration(values[3])
	err := upstream.ListenAndServe(ctx, &http.Server{Addr: values[0], Handler: http.HandlerFunc(echo)}, upstream.Service{Name: "myservice"},
		upstream.WithSeeds(values[1]), upstream.WithFleet(values[2]), upstream.WithShutdownTimeout(timeout),
		upstream.WithLogger(slog.New(slog.NewTextHandler(os.Stderr, nil))))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return true
}

// echo upgrades connections on request, and then sends back what it receives.
func echo(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		io.WriteString(w, "plain")
		return
	}
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer conn.Close()
	io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
	io.Copy(conn, rw)
}
