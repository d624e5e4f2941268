// Package app is the application behind every endpoint of the soak test. It answers each request with its ID, and can
// register itself in any of the ways that need code in the application.
package app

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/upstream"
)

// Mechanism is a way to register an endpoint.
type Mechanism string

// The ways to register. With Run, Register and Container, a rollcall command does it on behalf of the application.
const (
	Library     Mechanism = "library"
	Run         Mechanism = "run"
	Register    Mechanism = "register"
	Renewed     Mechanism = "renewed"      // PUT /register at an EDS server, repeated periodically.
	Held        Mechanism = "held"         // PUT /register?hold=true at an EDS server.
	Consul      Mechanism = "consul"       // Consul's API at an EDS server, with a TTL check.
	AgentHeld   Mechanism = "agent-held"   // PUT /register?hold=true at the machine's agent.
	AgentConsul Mechanism = "agent-consul" // Consul's API at the machine's agent, with an HTTP check.
	Container   Mechanism = "container"    // Labels on a container, which the machine's agent reads.
)

// Mechanisms returns every Mechanism.
func Mechanisms() []Mechanism {
	return []Mechanism{Library, Renewed, Run, AgentHeld, Register, Consul, Held, AgentConsul, Container}
}

const (
	// HealthPath is the path of the application's health check.
	HealthPath = "/healthz"
	// AgentAddr is where the application expects its machine's agent.
	AgentAddr = "127.0.0.1:8080"

	stopTimeout = 20 * time.Second
)

// Config describes one instance of the application.
type Config struct {
	ID         string // A UUID that is new at each start.
	Mechanism  Mechanism
	Service    string
	Addr       string   // The ip:port to listen on.
	Servers    []string // The IP addresses of the EDS servers, in the order in which to try them.
	MachineDir string   // The directory that `rollcall join` wrote.
}

// registrar keeps the application registered over HTTP.
type registrar interface {
	keepRegistered(ctx context.Context)
	deregister(ctx context.Context) error
}

// Main runs the application until it receives SIGTERM. Its argument is a Config in JSON.
func Main(configJSON string) error {
	var c Config
	if err := json.Unmarshal([]byte(configJSON), &c); err != nil {
		return fmt.Errorf("read the application's configuration: %w", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	server := &http.Server{
		Addr:              c.Addr,
		ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // The caller counts a broken request as lost.
			_, _ = io.WriteString(w, c.ID)
		}),
	}
	if c.Mechanism == Library {
		return upstream.ListenAndServe(ctx, server, upstream.Service{Name: c.Service},
			upstream.WithSeeds(c.Servers...),
			upstream.WithKeyFile(filepath.Join(c.MachineDir, "gossip.key")),
			upstream.WithEDSKeyFile(filepath.Join(c.MachineDir, "eds.pub")),
			upstream.WithLogger(slog.Default()))
	}
	r, err := newRegistrar(c)
	if err != nil {
		return err
	}
	return serve(ctx, server, r)
}

// newRegistrar returns nil if the application does not register itself.
func newRegistrar(c Config) (registrar, error) {
	var tlsConfig *tls.Config
	urls := []string{"http://" + AgentAddr}
	if c.Mechanism == Renewed || c.Mechanism == Held || c.Mechanism == Consul {
		var err error
		if tlsConfig, err = MachineTLS(c.MachineDir); err != nil {
			return nil, err
		}
		urls = nil
		for _, ip := range c.Servers {
			urls = append(urls, "https://"+net.JoinHostPort(ip, "8080"))
		}
	}
	switch api := newFailoverClient(urls, tlsConfig); c.Mechanism {
	case Renewed, Held, AgentHeld:
		return &leaseRegistrar{Config: c, api: api}, nil
	case Consul, AgentConsul:
		return &consulRegistrar{Config: c, api: api}, nil
	default:
		return nil, nil
	}
}

// serve serves requests until ctx is done. It then deregisters, if r is not nil, before it closes the port.
func serve(ctx context.Context, server *http.Server, r registrar) error {
	listener, err := net.Listen("tcp", server.Addr)
	if err != nil {
		return err
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	if r != nil {
		r.keepRegistered(ctx)
	}
	<-ctx.Done()
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	if r != nil {
		err = r.deregister(stopCtx)
	}
	err = errors.Join(err, server.Shutdown(stopCtx))
	<-served
	return err
}
