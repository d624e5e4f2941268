package security

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestOversizedRequestsAreRefused(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	for size, want := range map[int]int{60 << 10: http.StatusOK, 80 << 10: http.StatusRequestHeaderFieldsTooLarge} {
		if got := requestFromOtherSite(h, http.MethodGet, "/members", "", "", map[string]string{"X-Large": strings.Repeat("x", size)}); got != want {
			t.Errorf("a header of %d bytes: status %d, want %d", size, got, want)
		}
	}
	large := `{"resource_names":["` + strings.Repeat("x", 1<<20) + `"]}`
	for method, path := range map[string]string{"PUT": "/edsservice/myservice", "PATCH": "/edsservice/myservice/hosts/10.0.0.1:80", "POST": "/v3/discovery:endpoints"} {
		if got := requestFromOtherSite(h, method, path, large, "", nil); got != http.StatusRequestEntityTooLarge {
			t.Errorf("%s %s with a body above 1 MiB: status %d", method, path, got)
		}
	}
	h.Request(http.StatusOK, http.MethodGet, "/members", "")
}

// beginRequest opens a connection to the HTTP port, sends the beginning of a request, and then nothing.
func beginRequest(h *harness.Fleet, say string) net.Conn {
	h.T.Helper()
	conn := must.Get(net.Dial("tcp", h.Addresses.HTTP))(h.T)
	h.T.Cleanup(func() { _ = conn.Close() })
	must.Get(conn.Write([]byte(say)))(h.T)
	return conn
}

// cutOff waits until the other side has closed conn.
func cutOff(conn net.Conn, d time.Duration) bool {
	_ = conn.SetReadDeadline(time.Now().Add(d))
	for buf := make([]byte, 1024); ; {
		if _, err := conn.Read(buf); err != nil {
			return !errors.Is(err, os.ErrDeadlineExceeded)
		}
	}
}

// A body may take 15 s, headers 5 s. Of two incomplete requests, the one with a body is still open
// when the one with headers is closed, although it began first.
func TestSlowHeadersAreCutOffBeforeASlowBody(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	head := "PUT /edsservice/myservice HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n"
	body := beginRequest(h, head+"Content-Length: 100\r\n\r\n{")
	headers := beginRequest(h, head)
	if !cutOff(headers, harness.Timeout) {
		t.Fatal("headers are waited for")
	}
	if cutOff(body, time.Millisecond) {
		t.Error("the headers took as long as a body may")
	}
	if !cutOff(body, harness.Timeout) {
		t.Error("a body is waited for")
	}
}

func TestConnectionLimitOfOneAddressDoesNotAffectOthers(t *testing.T) {
	harness.Parallel(t)
	const most = 50
	prereq.NetworkNamespaces(t)
	network := must.Get(netns.New(harness.Context(t), 3))(t)
	t.Cleanup(func() { must.NoError(t, network.Close()) })
	dir := t.TempDir()
	http8080, xds := net.JoinHostPort(network.Addr(0), "8080"), net.JoinHostPort(network.Addr(0), "18000")
	path, args := network.Command(0, harness.Binary, "eds", "--insecure", "--http", http8080, "--xds", xds, "--data-dir", dir, "--max-connections", fmt.Sprint(most))
	eds := harness.Start(t, localfleet.Command{Name: "eds", Path: path, Args: args, LogFile: filepath.Join(dir, "log")})
	other := &http.Client{Transport: &http.Transport{DialContext: network.Dialer(2)}}
	metrics := func(ctx context.Context) (string, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+http8080+"/metrics", nil)
		if err != nil {
			return "", err
		}
		resp, err := other.Do(req)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return string(body), err
	}
	must.NoError(t, eds.Await(harness.Context(t), func(ctx context.Context) error {
		_, err := metrics(ctx)
		return err
	}))
	from := network.Dialer(1)
	// Each client that is let in says something: those that are silent are cut off after seconds, and leave room.
	hello := map[string]string{
		"http_connections": "GET / HTTP/1.1\r\nHost: " + http8080 + "\r\n\r\n",
		"xds_connections":  "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00", // and SETTINGS without any
	}
	for reason, addr := range map[string]string{"http_connections": http8080, "xds_connections": xds} {
		var open []net.Conn
		for i := range 2 * most {
			conn := must.Get(from(harness.Context(t), "tcp", addr))(t)
			t.Cleanup(func() { _ = conn.Close() })
			open = append(open, conn)
			if i < most {
				must.Get(io.WriteString(conn, hello[reason]))(t)
			}
		}
		for i, conn := range open[most:] {
			if !cutOff(conn, harness.Timeout) {
				t.Fatalf("%s: connection %d is let in", addr, most+i)
			}
		}
		honest := must.Get(network.Dialer(2)(harness.Context(t), "tcp", addr))(t)
		t.Cleanup(func() { _ = honest.Close() })
		if cutOff(honest, 300*time.Millisecond) {
			t.Errorf("%s: another address is cut off", addr)
		}
		want := fmt.Sprintf("rollcall_refused_total{reason=%q} %d\n", reason, most)
		must.NoError(t, eds.Await(harness.Context(t), func(ctx context.Context) error {
			body, err := metrics(ctx)
			if err == nil && !strings.Contains(body, want) {
				err = fmt.Errorf("the metrics lack %s: %s", want, regexp.MustCompile("rollcall_refused_total.*").FindAllString(body, -1))
			}
			return err
		}))
	}
}
