package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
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

func (h *harness) startUpgrader(shutdown time.Duration) *localfleet.Process {
	h.t.Helper()
	env := fmt.Sprintf("%s=%s,%s,%s,%s", upgraderEnv, localfleet.LoopbackAddr(mustFunc(localfleet.FreePort())(h.t)), h.Addresses.Gossip, h.Pool, shutdown)
	p := mustFunc(localfleet.Start(localfleet.Command{
		Name: "upgrader", Path: mustFunc(os.Executable())(h.t), Env: []string{env}, LogFile: filepath.Join(h.t.TempDir(), "log"),
	}))(h.t)
	h.t.Cleanup(p.Kill)
	return p
}

// websocket is a client's upgraded connection through Envoy.
type websocket struct {
	net.Conn
	r *bufio.Reader
}

func (h *harness) websocketTo(host string) websocket {
	h.t.Helper()
	conn := mustFunc(net.Dial("tcp", h.Addresses.Listener))(h.t)
	h.t.Cleanup(func() { conn.Close() })
	ws := websocket{conn, bufio.NewReader(conn)}
	_ = conn.SetDeadline(time.Now().Add(waitTimeout))
	mustFunc(io.WriteString(conn, "GET / HTTP/1.1\r\nHost: "+host+"\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"))(h.t)
	resp := mustFunc(http.ReadResponse(ws.r, nil))(h.t)
	if resp.StatusCode != http.StatusSwitchingProtocols {
		h.t.Fatalf("the upgrade is answered with %s", resp.Status)
	}
	must(h.t, 0, ws.echoes())
	return ws
}

func (ws websocket) echoes() error {
	if _, err := io.WriteString(ws, "x"); err != nil {
		return err
	}
	_, err := ws.r.ReadByte()
	return err
}
