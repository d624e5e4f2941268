package routing

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// redisConn is a connection to Redis that stays open until it is closed or the test ends.
type redisConn struct {
	net.Conn
	replies *bufio.Reader
}

func dialRedis(t *testing.T, addr string) (*redisConn, error) {
	conn, err := new(net.Dialer).DialContext(harness.Context(t), "tcp", addr)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &redisConn{conn, bufio.NewReader(conn)}, nil
}

// pid returns the process ID of the Redis at the other end.
func (c *redisConn) pid() (int, error) {
	if err := c.SetDeadline(time.Now().Add(harness.Timeout)); err != nil {
		return 0, err
	}
	if _, err := io.WriteString(c, "INFO server\r\n"); err != nil {
		return 0, err
	}
	for { // This skips the rest of the previous reply too.
		line, err := c.replies.ReadString('\n')
		if err != nil {
			return 0, err
		}
		if pid, ok := strings.CutPrefix(line, "process_id:"); ok {
			return strconv.Atoi(strings.TrimSpace(pid))
		}
	}
}

// redisAt returns the process ID of the Redis that a new connection to addr reaches.
func redisAt(t *testing.T, addr string) (int, error) {
	conn, err := dialRedis(t, addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	return conn.pid()
}

// redisInstance is a Redis under rollcall run, with a connection to it through Envoy.
type redisInstance struct {
	addr    string
	pid     int
	wrapper *localfleet.Process
	proxied *redisConn
}

func startRedis(h *harness.Fleet) *redisInstance {
	h.T.Helper()
	port := strconv.Itoa(harness.FreePort(h.T))
	command := docs.Command(h.T, docs.RoutesPage, "rollcall run --service cache")
	return startRedisWith(h, port, strings.ReplaceAll(command, "7001", port))
}

// startRedisWith runs a command that starts Redis at the given port.
func startRedisWith(h *harness.Fleet, port, command string) *redisInstance {
	t := h.T
	t.Helper()
	must.Get(exec.LookPath("redis-server"))(t) // scripts/fetch/system-packages.sh installs it.
	dir := t.TempDir()
	r := &redisInstance{addr: "127.0.0.1:" + port}
	r.wrapper = must.Get(localfleet.Start(localfleet.Command{
		Name: "redis", Path: harness.Binary, Args: strings.Fields(command)[1:],
		Dir: dir, LogFile: filepath.Join(dir, "log"),
		// Redis 7.2 and later exit if the environment names a locale that is not installed.
		Env: []string{"LC_ALL=C", "ROLLCALL_JOIN=" + h.Addresses.Gossip, "ROLLCALL_FLEET=" + h.Pool},
	}))(t)
	t.Cleanup(func() {
		harness.KillGroup(r.wrapper)
		if t.Failed() {
			t.Log(r.wrapper.Log())
		}
	})
	h.Eventually("Redis responds", func(context.Context) (err error) {
		r.pid, err = redisAt(t, r.addr)
		return err
	})
	return r
}

// awaitRefusal waits until nothing listens at addr.
func awaitRefusal(h *harness.Fleet, addr string) {
	h.T.Helper()
	h.Eventually(addr+" refuses connections", func(context.Context) error {
		conn, err := dialRedis(h.T, addr)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return nil
		} else if err != nil {
			return err
		}
		return errors.Join(errors.New("it accepts them"), conn.Close())
	})
}

func TestTCPListenerForwardsToServingRedisInstances(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	port := strconv.Itoa(harness.FreePort(t))
	front := "127.0.0.1:" + port
	fromPage := func(prefix string) []string {
		return strings.Fields(strings.ReplaceAll(docs.Command(t, docs.RoutesPage, prefix), "6379", port))
	}
	proxy := h.AddDynamicEnvoy(envoy.DeltaADS, append(fromPage("rollcall envoy run --dynamic --tcp")[4:],
		"--access-log", "--shutdown-timeout", "10m")...)
	if _, err := redisAt(t, front); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		t.Errorf("without an endpoint, the connection should be closed, but the error is %v", err)
	}

	killed, drained, survivor := startRedis(h), startRedis(h), startRedis(h)
	for _, r := range []*redisInstance{killed, drained, survivor} {
		h.Eventually("a connection through Envoy reaches "+r.addr, func(context.Context) error {
			r.proxied = must.Get(dialRedis(t, front))(t)
			if pid, err := r.proxied.pid(); err != nil || pid != r.pid {
				return errors.Join(fmt.Errorf("it reached process %d", pid), err, r.proxied.Close())
			}
			return nil
		})
	}
	ping := fromPage("redis-cli")
	if out := must.Get(exec.CommandContext(harness.Context(t), ping[0], ping[1:]...).Output())(t); string(out) != "PONG\n" {
		t.Errorf("redis-cli printed %q", out)
	}
	h.AwaitLogLine(proxy, " TCP "+front, " cache ")

	// While the EDS server is paused, Envoy keeps the dead instance in its list, and must try another one by itself.
	must.NoError(t, syscall.Kill(server.PID(), syscall.SIGSTOP))
	defer func() { _ = syscall.Kill(server.PID(), syscall.SIGCONT) }()
	must.NoError(t, syscall.Kill(killed.pid, syscall.SIGKILL))
	awaitRefusal(h, killed.addr)
	for range 50 {
		must.Get(redisAt(t, front))(t)
	}
	if _, err := killed.proxied.pid(); err == nil {
		t.Error("the connection to the killed instance is still open")
	}
	must.NoError(t, killed.proxied.Close()) // Envoy passes on a half-close, and keeps the other half until the caller closes it.
	must.NoError(t, syscall.Kill(server.PID(), syscall.SIGCONT))
	h.AwaitHealthyCount("cache", 2)

	h.Rollcall("drain", "cache", drained.addr)
	h.AwaitHealthyCount("cache", 1)
	h.Eventually("new connections avoid the drained instance", func(context.Context) error {
		for range 30 {
			if pid, err := redisAt(t, front); pid != survivor.pid {
				return errors.Join(fmt.Errorf("one reached process %d", pid), err)
			}
		}
		return nil
	})
	h.Rollcall("lb-policy", "cache", "random", "--wait") // This replaces Envoy's cluster.
	must.Get(drained.proxied.pid())(t)
	must.NoError(t, drained.proxied.Close())

	// Envoy's own shutdown waits for the last connection. Without that wait, it would exit within a fraction of a second.
	must.NoError(t, syscall.Kill(proxy.PID(), syscall.SIGTERM))
	awaitRefusal(h, front)
	select {
	case <-proxy.Done():
	case <-time.After(time.Second):
	}
	must.Get(survivor.proxied.pid())(t)
	must.NoError(t, survivor.proxied.Close())
	select {
	case <-proxy.Done():
	case <-time.After(harness.Timeout):
		t.Error("Envoy is still running after its last connection has closed")
	}
}

func TestTCPListenerOnAPortInUseIsReported(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	taken := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer taken.Close()
	proxy := must.Get(h.StartDynamicEnvoy(string(envoy.DeltaADS), "--tcp", taken.Addr().String()+"=cache"))(t)
	h.Eventually("the error specifies the flag", func(context.Context) error {
		if log := proxy.Log(); !strings.Contains(log, "--tcp") {
			return fmt.Errorf("the log is %s", log)
		}
		return nil
	})
}
