package gossip

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func agentMember() fleet.Member {
	return fleet.Member{ID: uuid.New(), Role: fleet.RoleAgent, Started: time.Now(), Version: fleet.FormatVersion}
}

// startTunnelPair starts an EDS server that serves h on its tunnels, and a member of the pool.
func startTunnelPair(t *testing.T, of Options, m fleet.Member, h http.Handler) (server, member *Pool) {
	t.Helper()
	of.Member = edsMember()
	server = open(t, of)
	web := &http.Server{Handler: h, Protocols: new(http.Protocols)}
	web.Protocols.SetUnencryptedHTTP2(true)
	go web.Serve(server.Tunnels())
	t.Cleanup(func() { web.Close() })
	of.Member, of.SigningKey, of.Seeds = m, nil, seedOf(server)
	member = open(t, of)
	awaitMember(t, member, server.Self().ID, hasLiveness(fleet.Alive))
	awaitMember(t, server, member.Self().ID, hasLiveness(fleet.Alive))
	return server, member
}

// tunnelClient is an HTTP client whose connections are tunnels.
func tunnelClient(from, to *Pool) *http.Client {
	tr := &http.Transport{Protocols: new(http.Protocols), DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		server := to.Self()
		return from.Tunnel(ctx, &server)
	}}
	tr.Protocols.SetUnencryptedHTTP2(true)
	return &http.Client{Transport: tr, Timeout: 10 * time.Second}
}

func TestAnAgentSpeaksHTTPWithAnEDSServerThroughATunnel(t *testing.T) {
	sign, pub := newKey(1)
	for name, opts := range map[string]Options{
		"plain":  {},
		"keys":   {Keys: [][]byte{bytes.Repeat([]byte{1}, 32)}},
		"signed": {Keys: [][]byte{bytes.Repeat([]byte{1}, 32)}, SigningKey: sign, EDSKeys: []ed25519.PublicKey{pub}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, agent := startTunnelPair(t, opts, agentMember(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = fmt.Fprintf(w, "%s\n", r.RemoteAddr)
				_, _ = io.Copy(w, r.Body)
			}))
			c := tunnelClient(agent, server)
			defer c.CloseIdleConnections()
			sent := bytes.Repeat([]byte("0123456789"), 50_000)
			answer, err := c.Post("http://eds/", "", bytes.NewReader(sent))
			if err != nil {
				t.Fatal(err)
			}
			defer answer.Body.Close()
			got, err := io.ReadAll(answer.Body)
			from, echo, _ := bytes.Cut(got, []byte("\n"))
			if err != nil || !bytes.Equal(echo, sent) {
				t.Errorf("sent %d bytes and received %d: %v", len(sent), len(echo), err)
			}
			if host, _, _ := net.SplitHostPort(string(from)); host != agent.Self().Gossip.Addr().String() {
				t.Errorf("the request came from %s, want the IP of the agent's gossip address %s", from, agent.Self().Gossip)
			}
		})
	}
}

func TestOnlyAnAgentOfThePoolOpensATunnel(t *testing.T) {
	server, upstream := startTunnelPair(t, Options{}, upstreamMember(), http.NotFoundHandler())
	to := server.Self()
	if c, err := upstream.Tunnel(t.Context(), &to); err == nil {
		c.Close()
		t.Error("an upstream opened a tunnel")
	}
	stranger := open(t, Options{Member: agentMember(), Fleet: "another"})
	if c, err := stranger.Tunnel(t.Context(), &to); err == nil {
		c.Close()
		t.Error("an agent of another fleet opened a tunnel")
	}
}

func TestNewTunnelOfAnAgentReplacesItsOldTunnel(t *testing.T) {
	server, agent := startTunnelPair(t, Options{}, agentMember(), http.NotFoundHandler())
	to := server.Self()
	first, err := agent.Tunnel(t.Context(), &to)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	second, err := agent.Tunnel(t.Context(), &to)
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	_ = first.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := first.Read(make([]byte, 1)); err == nil {
		t.Error("the first tunnel is still open")
	}
}

// An agent that has only the removed key must not keep its access through an open tunnel.
func TestTunnelsAreClosedWhenAKeyIsRemoved(t *testing.T) {
	old, next := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	server, agent := startTunnelPair(t, Options{Keys: [][]byte{next, old}}, agentMember(), http.NotFoundHandler())
	to := server.Self()
	open := func() net.Conn {
		t.Helper()
		tunnel, err := agent.Tunnel(t.Context(), &to)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { tunnel.Close() })
		return tunnel
	}
	tunnel := open()
	ask(t, server, KeyQuery{Op: RemoveKey, Fingerprint: FingerprintOf(old)}, 2)
	_ = tunnel.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := tunnel.Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the tunnel is still open: %v", err)
	}
	open()
}

func TestRequestInATunnelFinishesDuringShutdown(t *testing.T) {
	asked, stops := make(chan struct{}), make(chan struct{})
	server := open(t, Options{Member: edsMember()})
	web := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		close(asked)
		<-stops
		// The connection must stay open for a handler that outlasts the start of the shutdown.
		time.Sleep(100 * time.Millisecond)
		_, _ = io.WriteString(w, "done")
	})}
	web.Protocols.SetUnencryptedHTTP2(true)
	web.RegisterOnShutdown(func() { close(stops) })
	go web.Serve(server.Tunnels())
	agent := open(t, Options{Member: agentMember(), Seeds: seedOf(server)})
	awaitMember(t, agent, server.Self().ID, hasLiveness(fleet.Alive))
	awaitMember(t, server, agent.Self().ID, hasLiveness(fleet.Alive))
	stopped := make(chan error, 1)
	go func() {
		<-asked
		stopped <- web.Shutdown(t.Context())
	}()
	c := tunnelClient(agent, server)
	defer c.CloseIdleConnections()
	answer, err := c.Get("http://eds/")
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if said, err := io.ReadAll(answer.Body); string(said) != "done" {
		t.Errorf("the response is %q, %v, want done", said, err)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}
