package routing

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestReleaseDataSentToALostMachineEndsTheRequestInSeconds(t *testing.T) {
	harness.Parallel(t)
	requireRetransmitCap(t)
	for version, path := range harness.SupportedEnvoys(t) {
		t.Run(version, func(t *testing.T) {
			harness.Parallel(t)
			assertUploadsEndWithTheirMachine(t, path)
		})
	}
}

// An upload keeps its connection open, so a byte that follows the cut is certain to stay unacknowledged. That suspends
// keepalive, and leaves only the retransmissions to end the request.
func assertUploadsEndWithTheirMachine(t *testing.T, envoyPath string) {
	const tcpListener = "127.0.0.1:10001"
	h, network := newHarnessInNetwork(t, 2)
	h.Options.Envoy = envoyPath
	received := serveUploads(t, network)
	h.AddEDS()
	listeners := map[string]string{"http1": h.Addresses.Listener, "http2": h.Addresses.Listener, "tcp": tcpListener}
	for service := range listeners {
		h.Request(http.StatusCreated, http.MethodPost, "/edsservice/"+service,
			fmt.Sprintf(`{"hosts":[{"ip_address":%q,"port":9000}]}`, network.Addr(1)))
	}
	h.Request(http.StatusOK, http.MethodPatch, "/edsservice/http2", `{"protocol":"h2"}`)
	h.AddDynamicEnvoy(envoy.DeltaADS, "--tcp", tcpListener+"=tcp")

	uploads := make(map[string]net.Conn)
	for service, listener := range listeners {
		h.AwaitHealthyCount(service, 1)
		awaitListening(h, network, listener)
		conn := must.Get(network.Dialer(0)(harness.Context(t), "tcp", listener))(t)
		defer conn.Close()
		must.Get(fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: %s\r\nContent-Length: 100\r\n\r\n", service))(t)
		uploads[service] = conn
	}
	sendBytes := func() {
		for _, conn := range uploads {
			must.Get(io.WriteString(conn, "x"))(t)
		}
	}
	sendBytes()
	awaitBytes(t, received, len(uploads))

	must.NoError(t, network.Cut(harness.Context(t), 1, true))
	sendBytes()
	time.Sleep(2 * time.Second) // The uploads must survive a short fault.
	must.NoError(t, network.Cut(harness.Context(t), 1, false))
	awaitBytes(t, received, len(uploads))

	must.NoError(t, network.Cut(harness.Context(t), 1, true))
	sendBytes()
	began := time.Now()
	for service, conn := range uploads {
		must.NoError(t, conn.SetDeadline(began.Add(150*time.Second)))
		status, err := bufio.NewReader(conn).ReadString('\n')
		lacksResponse := service != "tcp" && status != "HTTP/1.1 503 Service Unavailable\r\n"
		if lacksResponse || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: got %q and the error %v", service, status, err)
		}
	}
	t.Logf("the requests ended after %s", time.Since(began))
}

// serveUploads runs an application on port 9000 of host 1. The channel gets a value for each byte of a request's body.
func serveUploads(t *testing.T, network *netns.Net) <-chan struct{} {
	var listener net.Listener
	must.NoError(t, network.Within(1, func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(network.Addr(1), "9000"))
		return err
	}))
	received := make(chan struct{}, 100)
	server := &http.Server{ReadHeaderTimeout: harness.Timeout, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if (r.Host == "http2") != (r.ProtoMajor == 2) {
			t.Errorf("a request for %s uses %s", r.Host, r.Proto)
		}
		for {
			if _, err := io.CopyN(io.Discard, r.Body, 1); err != nil {
				return
			}
			received <- struct{}{}
		}
	})
	stopped := make(chan error)
	go func() { stopped <- server.Serve(listener) }()
	t.Cleanup(func() {
		_ = server.Close()
		<-stopped
	})
	return received
}

func awaitBytes(t *testing.T, received <-chan struct{}, want int) {
	t.Helper()
	for got := range want {
		select {
		case <-received:
		case <-time.After(harness.Timeout):
			t.Fatalf("only %d of %d uploads have reached the application", got, want)
		}
	}
}
