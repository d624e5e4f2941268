package envoy

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// check returns all problems in o, whose defaults must already be set.
func (o Options) check() error {
	_, err := ParseAPI(string(o.API))
	return errors.Join(
		err,
		checkServers(o.EDS),
		checkServices(o.Services),
		o.TLS.check(),
		checkText("node id", o.NodeID),
		checkText("node cluster", o.NodeCluster),
		fleet.CheckText("region", o.Region),
		fleet.CheckText("zone", o.Zone),
		o.checkListeners(),
		o.checkTCP(),
		o.checkTrustedProxies(),
		o.checkDynamic(),
		o.checkPrivate(),
		o.HTTPS.check(),
		o.checkSubsets(),
		checkRange("refresh delay", o.RefreshDelay, MinRefreshDelay, time.Hour),
		checkRange("connect timeout", cmp.Or(o.ConnectTimeout, DefaultConnectTimeout), time.Millisecond, time.Minute),
		checkRange("initial fetch timeout", o.InitialFetchTimeout, time.Millisecond, time.Hour),
	)
}

func (o Options) checkSubsets() error {
	for _, set := range o.Subsets {
		if len(set) == 0 || slices.Contains(set, "") {
			return fmt.Errorf("subsets have %q: want the names of tags", set)
		}
		for _, tag := range set {
			if err := fleet.CheckText("tag name", tag); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkServers(servers []string) error {
	seen := make(map[string]bool, len(servers))
	for _, s := range servers {
		if _, _, err := splitServer(s); err != nil {
			return err
		}
		if seen[strings.ToLower(s)] {
			return fmt.Errorf("eds server %q is listed twice", s)
		}
		seen[strings.ToLower(s)] = true
	}
	return nil
}

// splitServer splits an EDS server's host:port. It returns an IP address in Envoy's canonical form, because Envoy
// compares the addresses in certificates as text.
func splitServer(s string) (host string, port uint16, err error) {
	host, port, err = userinput.HostPort(s, 0) // There is no default port.
	if err != nil {
		return "", 0, fmt.Errorf("eds server is %q: %w", s, err)
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		ip = ip.Unmap()
		if err := fleet.CheckAddr(netip.AddrPortFrom(ip, port)); err != nil {
			return "", 0, fmt.Errorf("eds server %q: %w", s, err)
		}
		host = ip.String()
	} else if name := strings.TrimSuffix(host, "."); !fleet.IsHostName(name) ||
		isNumber(name[strings.LastIndex(name, ".")+1:]) {
		return "", 0, fmt.Errorf("eds server %q: %q is neither an IP address nor a DNS name", s, host)
	}
	return host, port, nil
}

// checkServices validates the service names. If there are several, each must also be a host name, because it becomes the
// domain of a virtual host, where case is ignored and * is a wildcard.
func checkServices(services []string) error {
	seen := make(map[string]bool, len(services))
	for i, s := range services {
		if err := fleet.CheckService(s); err != nil {
			return err
		}
		if len(services) > 1 && !fleet.IsHostName(s) {
			return fmt.Errorf("service %q cannot be a Host header, which has only letters, digits, dots, hyphens and "+
				"underscores: give it an Envoy of its own", s)
		}
		if i > 0 && s == envoyconfig.BackendCluster {
			return fmt.Errorf("service %q has the name of a cluster in every bootstrap: list it first", s)
		}
		if seen[strings.ToLower(s)] {
			return fmt.Errorf("service %q is listed twice", s)
		}
		seen[strings.ToLower(s)] = true
	}
	return nil
}

// isNumber reports whether label has only digits. No top-level domain does, so this detects a mistyped IP address.
func isNumber(label string) bool {
	return !strings.ContainsFunc(label, func(r rune) bool { return r < '0' || r > '9' })
}

func (o Options) checkDynamic() error {
	switch {
	case !o.Dynamic:
		return nil
	case o.API != ADS && o.API != DeltaADS:
		return fmt.Errorf("api is %q: a dynamic bootstrap needs %s or %s", o.API, ADS, DeltaADS)
	case len(o.Services) > 0 || o.NoRetries:
		return errors.New("services and retries cannot be set in a dynamic bootstrap: the EDS servers send the routes")
	}
	return nil
}

func (o Options) checkListeners() error {
	for what, addr := range map[string]netip.AddrPort{"listener": o.Listener, "admin": o.Admin} {
		if !addr.IsValid() || addr.Addr().Zone() != "" {
			return fmt.Errorf("%s address is %q: want ip:port", what, addr)
		}
	}
	if o.Listener == o.Admin && o.Admin.Port() != 0 {
		return fmt.Errorf("listener and admin are both %s: want two addresses", o.Admin)
	}
	if o.HTTPS != nil && o.HTTPS.Redirect.IsValid() {
		redirect := o.HTTPS.Redirect
		isTaken := redirect == o.Listener || redirect == o.Admin
		if isTaken && redirect.Port() != 0 {
			return fmt.Errorf("the redirect to https has the address %s of another listener: want one of its own", redirect)
		}
	}
	return nil
}

func (o Options) checkTrustedProxies() error {
	if n := len(o.TrustedProxies); n > envoyconfig.MaxTrustedProxies {
		return fmt.Errorf("trusted proxies has %d networks: want at most %d", n, envoyconfig.MaxTrustedProxies)
	}
	for _, network := range o.TrustedProxies {
		if !network.IsValid() || network.Addr().Is4In6() {
			return fmt.Errorf("trusted proxies has %q: want a network such as 10.0.0.0/8 or fd00::/8", network)
		}
	}
	return nil
}

func checkText(what, s string) error {
	if !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) {
		return fmt.Errorf("%s %q has unprintable characters", what, s)
	}
	return nil
}

func checkRange(what string, d, low, high time.Duration) error {
	if d < low || d > high {
		return fmt.Errorf("%s is %s: want %s to %s", what, d, low, high)
	}
	return nil
}
