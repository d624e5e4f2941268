package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/agent"
)

// healthcheckTimeout is shorter than the timeout of the container image's HEALTHCHECK.
const healthcheckTimeout = 4 * time.Second

// newHealthcheck returns the command behind the container image's HEALTHCHECK. The container engine runs it with the
// container's environment but without the server's flags, so it reads those from /proc.
func newHealthcheck() *cobra.Command {
	return &cobra.Command{
		Use:     "healthcheck",
		Hidden:  true,
		Short:   "Check that the EDS server or the agent in this container works",
		Example: "  rollcall healthcheck",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			service, err := findContainerService()
			switch {
			case err != nil:
				return err
			case service.Name() == "eds":
				return checkHealthz(c.Context(), service)
			case service.Name() == "agent":
				return checkAgent(c.Context(), service)
			default: // Other commands have no health endpoint, so running is enough.
				return nil
			}
		},
	}
}

// findContainerService returns the long-running rollcall command in this container, with its flags parsed. It searches
// all processes, because process 1 may be the engine's init or the host's.
func findContainerService() (*cobra.Command, error) {
	processes, err := filepath.Glob("/proc/[0-9]*")
	for _, dir := range processes {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		if pid == os.Getpid() || !sameProcLink(dir, "exe") || !sameProcLink(dir, "ns/mnt") {
			continue
		}
		args, getenv, err := readProcessArgs(pid)
		if err != nil {
			continue // The process has just exited.
		}
		if service, err := parseServiceCommand(args, getenv); err == nil {
			return service, nil
		}
	}
	return nil, errors.Join(errors.New("no EDS server runs in this container"), err)
}

// sameProcLink reports whether the symbolic link name has the same target in the /proc directory dir as in /proc/self.
func sameProcLink(dir, name string) bool {
	theirs, err := os.Readlink(filepath.Join(dir, name))
	ours, _ := os.Readlink(filepath.Join("/proc/self", name))
	return err == nil && theirs == ours
}

// checkAgent returns an error if the agent that service describes has lost its container engine.
func checkAgent(ctx context.Context, service *cobra.Command) error {
	ctx, cancel := context.WithTimeout(ctx, healthcheckTimeout)
	defer cancel()
	engine := strings.TrimPrefix(service.Flags().Lookup("containers").Value.String(), "unix://")
	if engine == "none" {
		return nil
	}
	return agent.CheckHealth(ctx, engine)
}

// checkHealthz requests /healthz from the EDS server that service describes. It uses no proxy, and skips certificate
// verification because the certificate is issued for the name that other machines use.
func checkHealthz(ctx context.Context, service *cobra.Command) error {
	ctx, cancel := context.WithTimeout(ctx, healthcheckTimeout)
	defer cancel()
	url, err := healthzURL(serviceFlags{service.Flags()})
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // #nosec G402 -- The request contains no secret.
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("no answer from the EDS server at %s: %w", url, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", url, resp.Status)
	}
	return nil
}

// healthzURL returns the URL of /healthz at the EDS server with these flags.
func healthzURL(flags serviceFlags) (string, error) {
	addr, err := flags.address("http")
	if err != nil {
		return "", fmt.Errorf("read the server's --http: %w", err)
	}
	scheme := "http"
	if flags.usesFleetCA() || !flags.isEmpty("http-cert") {
		scheme = "https"
	}
	return fmt.Sprintf("%s://%s/healthz", scheme, addr), nil
}
