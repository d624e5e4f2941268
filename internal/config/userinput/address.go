package userinput

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
)

// HostPort parses a server address of the form host:port, with IPv6 addresses in brackets. If defaultPort is not 0, the
// port may be omitted.
func HostPort(text string, defaultPort uint16) (host string, port uint16, err error) {
	formatHint := "want host:port, such as 10.0.0.5:18000"
	if defaultPort != 0 {
		formatHint = fmt.Sprintf("want host or host:port, such as 10.0.0.5 or 10.0.0.5:%d, and [fd00::5]:%[1]d for IPv6",
			defaultPort)
	}
	if scheme, _, ok := strings.Cut(text, "://"); ok {
		return "", 0, fmt.Errorf("%s, without %s://", formatHint, scheme)
	}
	if defaultPort != 0 {
		// The port was omitted if the text is an IP address, with or without brackets, or has no colon.
		bare := text
		if inner, ok := strings.CutPrefix(text, "["); ok && strings.HasSuffix(inner, "]") {
			bare = strings.TrimSuffix(inner, "]")
		}
		_, err := netip.ParseAddr(bare)
		isBareName := text != "" && !strings.Contains(text, ":")
		if err == nil || isBareName {
			return bare, defaultPort, nil
		}
	}
	host, portText, err := net.SplitHostPort(text)
	if err != nil || host == "" {
		return "", 0, errors.New(formatHint)
	}
	n, err := strconv.ParseUint(portText, 10, 16)
	if err != nil || n == 0 {
		return "", 0, errors.New("want a port from 1 to 65535 after the last colon")
	}
	return host, uint16(n), nil
}

// Host extracts the host from a URL or from host:port, which people often paste where only a host is expected.
func Host(text string) string {
	if u, err := url.Parse(text); err == nil && u.Host != "" {
		text = u.Host
	}
	if host, _, err := net.SplitHostPort(text); err == nil {
		return host
	}
	return strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
}
