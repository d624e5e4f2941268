package harness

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
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// WebSocket is a client's upgraded connection through Envoy.
type WebSocket struct {
	net.Conn
	Reader *bufio.Reader
}

// OpenWebSocket upgrades a connection to a host through Envoy, and checks that it echoes.
func (h *Fleet) OpenWebSocket(host string) WebSocket {
	h.T.Helper()
	conn := must.Get(net.Dial("tcp", h.Addresses.Listener))(h.T)
	h.T.Cleanup(func() { conn.Close() })
	ws := WebSocket{conn, bufio.NewReader(conn)}
	_ = conn.SetDeadline(time.Now().Add(Timeout))
	must.Get(io.WriteString(conn, "GET / HTTP/1.1\r\nHost: "+host+"\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"))(h.T)
	resp := must.Get(http.ReadResponse(ws.Reader, nil))(h.T)
	if resp.StatusCode != http.StatusSwitchingProtocols {
		h.T.Fatalf("the upgrade is answered with %s", resp.Status)
	}
	must.NoError(h.T, ws.Ping())
	return ws
}

// Ping sends a byte, and waits for it to come back.
func (ws WebSocket) Ping() error {
	if _, err := io.WriteString(ws, "x"); err != nil {
		return err
	}
	_, err := ws.Reader.ReadByte()
	return err
}

// StartEchoUpstream starts an upstream that uses the Go library and serves [Echo], with the given shutdown timeout.
func (h *Fleet) StartEchoUpstream(shutdown time.Duration) *localfleet.Process {
	h.T.Helper()
	addr := localfleet.LoopbackAddr(FreePort(h.T))
	env := fmt.Sprintf("%s=%s,%s,%s,%s", echoUpstreamVariable, addr, h.Addresses.Gossip, h.Pool, shutdown)
	return Start(h.T, localfleet.Command{Name: "echo", Path: must.Get(os.Executable())(h.T), Env: []string{env}})
}

// echoUpstreamVariable turns the test binary into a program that uses the library and upgrades connections.
// It has the address to serve, the seed, the pool and the shutdown timeout.
const echoUpstreamVariable = "ROLLCALL_E2E_ECHO_UPSTREAM"

// runIfEchoUpstream serves until SIGTERM if this process was started by [Fleet.StartEchoUpstream], and reports whether
// it was.
func runIfEchoUpstream() bool {
	values := strings.Split(os.Getenv(echoUpstreamVariable), ",")
	if len(values) != 4 {
		return false
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	timeout, _ := time.ParseDuration(values[3])
	server := &http.Server{Addr: values[0], Handler: http.HandlerFunc(Echo)}
	err := upstream.ListenAndServe(ctx, server, upstream.Service{Name: "myservice"},
		upstream.WithSeeds(values[1]), upstream.WithFleet(values[2]), upstream.WithShutdownTimeout(timeout),
		upstream.WithLogger(slog.New(slog.NewTextHandler(os.Stderr, nil))))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return true
}

// Echo upgrades connections on request, and then sends back what it receives.
func Echo(w http.ResponseWriter, r *http.Request) {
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
