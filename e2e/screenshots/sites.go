package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// siteAddress is where the sites resolve to, and where the HTTPS Envoy listens.
const siteAddress = "127.0.0.1"

// isolatedCommand returns a command that runs this program in a network that has only loopback, and in which only the
// sites' names resolve. The EDS servers can check the sites on port 443 there, and cannot reach the real example.org.
func isolatedCommand(ctx context.Context, dir string, args ...string) (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	hosts := fmt.Appendln(nil, siteAddress, "localhost")
	for _, serviceRoutes := range routes {
		for _, route := range serviceRoutes {
			host, _, _ := strings.Cut(route, "/")
			hosts = fmt.Appendln(hosts, siteAddress, host)
		}
	}
	if err := writeFiles(dir, map[string][]byte{"hosts": hosts, "nsswitch.conf": []byte("hosts: files\n")}); err != nil {
		return nil, err
	}
	const script = `ip link set lo up && mount --bind "$0/hosts" /etc/hosts &&
		mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf && exec "$@"`
	cmd := exec.CommandContext(ctx, "unshare", "--map-root-user", "--net", "--mount", "sh", "-c", script, dir, self)
	cmd.Args = append(cmd.Args, args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd, nil
}

// issueSiteCertificate writes a certificate for all sites, from a CA of its own, and returns the value for --tls-dir.
func issueSiteCertificate(dir string) (string, error) {
	ca, err := certs.NewCA("authority for screenshots", 0)
	if err != nil {
		return "", err
	}
	chain, key, err := ca.Issue(certs.Leaf{Hosts: []string{"*.example.org"}})
	if err != nil {
		return "", err
	}
	live := filepath.Join(dir, "live")
	return live, writeFiles(filepath.Join(live, "example.org"), map[string][]byte{"fullchain.pem": chain, "privkey.pem": key})
}

func writeFiles(dir string, files map[string][]byte) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return err
		}
	}
	return nil
}
