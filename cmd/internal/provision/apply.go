package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	unitTimeout  = time.Minute // How long a unit may take until it works.
	pollInterval = 200 * time.Millisecond
)

// apply sets up one unit after the other, because the agent and Envoy need the credentials that a new EDS server writes.
func apply(ctx context.Context, p plan, dir joinclient.Dir, out io.Writer) error {
	// A join that was killed leaves a lock that the new EDS server cannot open. Machine directories from before 0.10.0 can
	// have one too.
	if err := dir.RemoveUnusedLock(); err != nil {
		return fmt.Errorf("clean up after an unfinished rollcall join: %w", err)
	}
	if p.turnsOffCalls {
		if err := turnOffCalls(ctx, out); err != nil {
			return err
		}
	}
	for _, s := range p.steps {
		for _, w := range s.writes {
			if err := w.save(); err != nil {
				return err
			}
			fmt.Fprintln(out, "Wrote", w.path)
		}
		if err := bringUp(ctx, p, s, dir); err != nil {
			return fmt.Errorf("%s does not work: %w\nSee `journalctl -e -u %[1]s`, and then run this command again", s.unit, err)
		}
		switch s.verb {
		case start:
			fmt.Fprintln(out, "Started", s.unit)
		case restart:
			fmt.Fprintln(out, "Restarted", s.unit)
		case reloadUnit:
			fmt.Fprintln(out, "Reloaded", s.unit)
		default:
			fmt.Fprintln(out, s.unit, "is running")
		}
	}
	return nil
}

// bringUp enables and starts a unit as the step says, and waits until it works. It enables the unit first, so that
// whatever an interrupted run has started returns after a reboot.
func bringUp(ctx context.Context, p plan, s step, dir joinclient.Dir) error {
	ctx, cancel := context.WithTimeout(ctx, unitTimeout)
	defer cancel()
	if s.needsEnable {
		if err := systemd.Enable(ctx, s.unit); err != nil {
			return err
		}
	}
	switch s.verb {
	case reloadUnit:
		if err := systemd.Reload(ctx, s.unit); err != nil {
			return err
		}
	case start, restart: // Unlike a start, a restart does not wait for the delay after an earlier failure.
		if err := systemd.Restart(ctx, s.unit); err != nil {
			return err
		}
	}
	var reason error
	for {
		err := check(ctx, p, s, dir)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil { // A check that the timeout has cut short says nothing about the unit.
			reason = err
		}
		if backoff.Sleep(ctx, pollInterval) != nil {
			return cmp.Or(reason, err)
		}
	}
}

// check returns why a unit does not work yet, or nil.
func check(ctx context.Context, p plan, s step, dir joinclient.Dir) error {
	saved, err := dir.Settings()
	if err != nil || saved.Address() != p.address {
		return cmp.Or(err, fmt.Errorf("this machine has not joined the fleet at the address %s", p.address))
	}
	listeners, err := readListeners()
	if err != nil {
		return err
	}
	listeners = slices.DeleteFunc(listeners, func(l listener) bool { return l.unit != s.unit })
	if len(listeners) == 0 {
		return errors.New("it has opened no port")
	}
	api, err := newClient(dir)
	if err != nil {
		return err
	}
	defer api.Close()
	switch s.unit {
	case edsUnit: // systemd has waited until the server was ready.
		_, err := api.Status(ctx)
		return err
	case calls.Unit:
		return checkCallsEnvoy(ctx, listeners)
	case agentUnit:
		return checkAgent(ctx, api, listeners)
	default:
		return checkEnvoy(ctx, api, listeners, s.flags, p.servesHTTPS)
	}
}

// checkAgent recognises the agent by its gossip port, which is random. Its address may be that of a NAT.
func checkAgent(ctx context.Context, api *client.Client, listeners []listener) error {
	members, err := api.Members(ctx)
	if err != nil {
		return err
	}
	for _, member := range members.Value {
		if member.Role == fleet.RoleAgent && member.Liveness == fleet.Alive && hasPort(listeners, member.Gossip.Port()) {
			return nil
		}
	}
	return fmt.Errorf("no EDS server lists the agent as alive: the servers must accept TCP and UDP on port %d", gossipPort)
}

func hasPort(listeners []listener, port uint16) bool {
	return slices.ContainsFunc(listeners, func(l listener) bool { return l.addr.Port() == port })
}

// checkEnvoy requires Envoy to be connected to an EDS server and to have opened its default ports. It skips an address
// that flags, the settings in Envoy's file, have replaced. It requires port 443 only if the fleet has a certificate,
// because the port opens with the first one.
func checkEnvoy(ctx context.Context, api *client.Client, listeners []listener, flags settings, servesHTTPS bool) error {
	if flags.get("admin")+flags.get("bootstrap") != "" {
		return nil // The admin interface is not where init would look.
	}
	if err := checkConnected(ctx, envoyAdmin); err != nil {
		return err
	}
	switch {
	case flags.get("listen") != "":
		return nil
	case !servesHTTPS && !hasPort(listeners, plainListener.Port()):
		return fmt.Errorf("it has not opened port %d", plainListener.Port())
	case !servesHTTPS:
		return nil
	case flags.get("redirect") == "" && !hasPort(listeners, 80):
		return errors.New("it has not opened port 80")
	}
	certificates, err := api.SiteCertificates(ctx)
	isValid := func(c client.SiteCertificate) bool { return c.Expires.After(time.Now()) }
	if slices.ContainsFunc(certificates.Value, isValid) && !hasPort(listeners, 443) {
		return errors.New("it has not received the fleet's certificates")
	}
	return err
}

// checkConnected requires the Envoy with the given admin interface to be connected to an EDS server.
func checkConnected(ctx context.Context, admin netip.AddrPort) error {
	stats, err := fetch(ctx, &http.Transport{}, "http://"+admin.String()+"/stats?filter=connected_state")
	if err == nil && !strings.Contains(string(stats), "control_plane.connected_state: 1") {
		return fmt.Errorf("it cannot reach port %d of any EDS server", xdsPort)
	}
	return err
}

// fetch returns the start of the body at url.
func fetch(ctx context.Context, transport *http.Transport, url string) ([]byte, error) {
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := (&http.Client{Transport: transport, Timeout: 5 * time.Second}).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s responds with status %d", printableURL(url), response.StatusCode)
	}
	return io.ReadAll(io.LimitReader(response.Body, 64<<10))
}
