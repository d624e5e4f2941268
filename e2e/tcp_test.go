package e2e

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

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// redisConn is a connection to Redis that stays open until it is closed or the test ends.
type redisConn struct {
	net.Conn
	replies *bufio.Reader
}

func dialRedis(t *testing.T, addr string) (*redisConn, error) {
	conn, err := new(net.Dialer).DialContext(testContext(t, waitTimeout), "tcp", addr)
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &redisConn{conn, bufio.NewReader(conn)}, nil
}

// pid returns the process ID of the Redis at the other end.
func (c *redisConn) pid() (int, error) {
	if err := c.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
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

func (h *harness) startRedis() *redisInstance {
	t := h.t
	t.Helper()
	mustFunc(exec.LookPath("redis-server"))(t) // scripts/setup.sh installs it.
	port, dir := strconv.Itoa(mustFunc(localfleet.FreePort())(t)), t.TempDir()
	command := commandsStarting(t, routingPage, "rollcall run --service cache")[0]
	r := &redisInstance{addr: "127.0.0.1:" + port}
	r.wrapper = mustFunc(localfleet.Start(localfleet.Command{
		Name: "redis", Path: binary, Args: strings.Fields(strings.ReplaceAll(command, "7001", port))[1:],
		Dir: dir, LogFile: filepath.Join(dir, "log"),
		// Redis 7.2 and later exit if the environment names a locale that is not installed.
		Env: []string{"LC_ALL=C", "ROLLCALL_JOIN=" + h.Addresses.Gossip, "ROLLCALL_FLEET=" + h.Pool},
	}))(t)
	t.Cleanup(func() {
		killGroup(r.wrapper)
		if t.Failed() {
			t.Log(r.wrapper.Log())
		}
	})
	h.eventually("Redis responds", func(context.Context) (err error) {
		r.pid, err = redisAt(t, r.addr)
		return err
	})
	return r
}

// awaitRefusal waits until nothing listens at addr.
func (h *harness) awaitRefusal(addr string) {
	h.t.Helper()
	h.eventually(addr+" refuses connections", func(context.Context) error {
		conn, err := dialRedis(h.t, addr)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return nil
		} else if err != nil {
			return err
		}
		return errors.Join(errors.New("it accepts them"), conn.Close())
	})
}

func TestTCPListenerForwardsToServingRedisInstances(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	server := h.eds()
	port := strconv.Itoa(mustFunc(localfleet.FreePort())(t))
	front := "127.0.0.1:" + port
	fromPage := func(prefix string) []string {
		return strings.Fields(strings.ReplaceAll(commandsStarting(t, routingPage, prefix)[0], "6379", port))
	}
	proxy := h.dynamicEnvoy(envoy.DeltaADS, append(fromPage("rollcall envoy run --dynamic --tcp")[4:],
		"--access-log", "--shutdown-timeout", "10m")...)
	if _, err := redisAt(t, front); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		t.Errorf("without an endpoint, the connection should be closed, but the error is %v", err)
	}

	killed, drained, survivor := h.startRedis(), h.startRedis(), h.startRedis()
	for _, r := range []*redisInstance{killed, drained, survivor} {
		h.eventually("a connection through Envoy reaches "+r.addr, func(context.Context) error {
			r.proxied = mustFunc(dialRedis(t, front))(t)
			if pid, err := r.proxied.pid(); err != nil || pid != r.pid {
				return errors.Join(fmt.Errorf("it reached process %d", pid), err, r.proxied.Close())
			}
			return nil
		})
	}
	ping := fromPage("redis-cli")
	if out := mustFunc(exec.CommandContext(testContext(t, waitTimeout), ping[0], ping[1:]...).Output())(t); string(out) != "PONG\n" {
		t.Errorf("redis-cli printed %q", out)
	}
	h.awaitLogLine(proxy, " TCP "+front, " cache ")

	// While the EDS server is paused, Envoy keeps the dead instance in its list, and must try another one by itself.
	must(t, 0, syscall.Kill(server.PID(), syscall.SIGSTOP))
	defer func() { _ = syscall.Kill(server.PID(), syscall.SIGCONT) }()
	must(t, 0, syscall.Kill(killed.pid, syscall.SIGKILL))
	h.awaitRefusal(killed.addr)
	for range 50 {
		mustFunc(redisAt(t, front))(t)
	}
	if _, err := killed.proxied.pid(); err == nil {
		t.Error("the connection to the killed instance is still open")
	}
	must(t, 0, killed.proxied.Close()) // Envoy passes on a half-close, and keeps the other half until the caller closes it.
	must(t, 0, syscall.Kill(server.PID(), syscall.SIGCONT))
	h.awaitHealthyCount("cache", 2)

	h.rollcall("drain", "cache", drained.addr)
	h.awaitHealthyCount("cache", 1)
	h.eventually("new connections avoid the drained instance", func(context.Context) error {
		for range 30 {
			if pid, err := redisAt(t, front); pid != survivor.pid {
				return errors.Join(fmt.Errorf("one reached process %d", pid), err)
			}
		}
		return nil
	})
	h.rollcall("lb-policy", "cache", "random", "--wait") // This replaces Envoy's cluster.
	mustFunc(drained.proxied.pid())(t)
	must(t, 0, drained.proxied.Close())

	// Envoy's own shutdown waits for the last connection. Without that wait, it would exit within a fraction of a second.
	must(t, 0, syscall.Kill(proxy.PID(), syscall.SIGTERM))
	h.awaitRefusal(front)
	select {
	case <-proxy.Done():
	case <-time.After(time.Second):
	}
	mustFunc(survivor.proxied.pid())(t)
	must(t, 0, survivor.proxied.Close())
	select {
	case <-proxy.Done():
	case <-time.After(waitTimeout):
		t.Error("Envoy is still running after its last connection has closed")
	}
}

func TestTCPListenerOnAPortInUseIsReported(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	taken := mustFunc(net.Listen("tcp", "127.0.0.1:0"))(t)
	defer taken.Close()
	proxy := mustFunc(h.StartDynamicEnvoy(string(envoy.DeltaADS), "--tcp", taken.Addr().String()+"=cache"))(t)
	h.eventually("the error specifies the flag", func(context.Context) error {
		if log := proxy.Log(); !strings.Contains(log, "--tcp") {
			return fmt.Errorf("the log is %s", log)
		}
		return nil
	})
}
