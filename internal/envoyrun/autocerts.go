package envoyrun

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/autohttps"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/certdir"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/sds"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// httpsAddress returns the host and port of an EDS server's API. The default ports are those of every other --server.
func httpsAddress(server string) (string, error) {
	defaultPort := netip.MustParseAddrPort(client.DefaultServer).Port()
	address, isURL := strings.CutPrefix(server, "https://")
	if isURL {
		defaultPort = 443
	}
	host, port, err := userinput.HostPort(strings.TrimRight(address, "/"), defaultPort)
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port))), nil
}

// autoCerts fetches the automatic certificates for a certWatcher, and answers the challenges that Envoy forwards.
type autoCerts struct {
	*autohttps.Keeper
	keysDir    string
	challenges net.Listener
}

func openAutoCerts(o Options, dir *privateDir) (*autoCerts, error) {
	machine := joinclient.Dir(filepath.Dir(o.Bootstrap.TLS.CA))
	keeper, err := autohttps.Open(autohttps.Options{
		Dir:      o.SiteKeysDir,
		Listener: o.Bootstrap.Listener.String(),
		Servers:  o.APIs,
		Fetch: func(ctx context.Context, server string, request sitekeys.Request) (sitekeys.Response, error) {
			address, err := httpsAddress(server)
			if err != nil {
				return sitekeys.Response{}, fmt.Errorf("--server is %q: %w", server, err)
			}
			return sitekeys.Exchange[sitekeys.Response](ctx, machine.Dial, address, request)
		},
		Logger: o.Logger,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: set XDG_STATE_HOME to a directory that this user can write", err)
	}
	// Requests from the internet arrive here, so this is not the socket that serves the keys.
	challenges, err := dir.listen("challenges")
	if err != nil {
		return nil, fmt.Errorf("open a socket for ACME challenges: %w", err)
	}
	return &autoCerts{Keeper: keeper, keysDir: o.SiteKeysDir, challenges: challenges}, nil
}

// run works until ctx is done. otherClient is the value of --acme.
func (a *autoCerts) run(ctx context.Context, otherClient netip.AddrPort, logger *slog.Logger) {
	server := &http.Server{
		Handler:           autohttps.ChallengeHandler(a.Thumbprint, otherClient),
		ReadHeaderTimeout: 5 * time.Second,
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer server.Close()
	wg.Go(func() {
		if err := server.Serve(a.challenges); !errors.Is(err, http.ErrServerClosed) {
			logger.Error("cannot answer ACME challenges; reload or restart Envoy", "err", err)
		}
	})
	a.Run(ctx)
}

// namesValidAt returns the names of the certificates in --tls-dir that are valid at the time that at returns for each.
func namesValidAt(own []certdir.Certificate, at func(certdir.Certificate) time.Time) (names []string) {
	for _, c := range own {
		if t := at(c); t.After(c.NotBefore) && t.Before(c.NotAfter) {
			names = append(names, c.Names...)
		}
	}
	return names
}

// preferredNames returns the names for which --tls-dir takes precedence over an automatic certificate.
func preferredNames(own []certdir.Certificate, now time.Time) []string {
	return namesValidAt(own, func(certdir.Certificate) time.Time { return now })
}

// selfSuppliedNames returns the names that need no automatic certificate. A certificate in --tls-dir stops counting shortly
// before it expires, so that its substitute is there in time.
func selfSuppliedNames(own []certdir.Certificate, now time.Time) []string {
	return namesValidAt(own, func(c certdir.Certificate) time.Time {
		return now.Add(min(c.NotAfter.Sub(c.NotBefore)/10, time.Hour))
	})
}

// addAutoCertificates returns the certificates from --tls-dir, followed by the automatic ones for the hosts that preferred
// does not cover. It adds the latter to secrets.
func addAutoCertificates(
	own []envoy.Certificate, preferred sitekeys.Names, automatic []sitekeys.Certificate, secrets map[string]sds.Secret,
) []envoy.Certificate {
	var added []envoy.Certificate
	isAdded := make(map[string]bool)
	for _, c := range automatic {
		if preferred.Covers(c.Host) {
			continue
		}
		name := "automatic certificate of " + c.Host
		secrets[name] = sds.Secret{Chain: []byte(c.Chain), Key: []byte(c.Key)}
		added = append(added, envoy.Certificate{Names: []string{c.Host}, Followed: name, ForwardChallenges: true})
		isAdded[c.Host] = true
	}
	var kept []envoy.Certificate
	for _, c := range own {
		hadNames := len(c.Names) > 0
		c.Names = slices.DeleteFunc(slices.Clone(c.Names), func(name string) bool { return isAdded[name] })
		if len(c.Names) > 0 || !hadNames {
			kept = append(kept, c)
		}
	}
	return append(kept, added...)
}
