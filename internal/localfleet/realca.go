package localfleet

import (
	"errors"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// checkLocalCA returns an error if c would start an EDS server that orders certificates from a CA outside loopback and the
// private networks. Tests and demos must never contact a real CA, which is the default. The arguments may be a shell script.
func checkLocalCA(c Command) error {
	text := strings.Join(slices.Concat(c.Args, c.Env), " ")
	if !regexp.MustCompile(`(?i)auto[-_]https`).MatchString(text) {
		return nil
	}
	directories := regexp.MustCompile(`(?i)acme[-_]directory[= ]+['"]?([^\s'"]+)`).FindAllStringSubmatch(text, -1)
	isLocal := len(directories) > 0
	for _, match := range directories {
		isLocal = isLocal && isLocalURL(match[1])
	}
	if !isLocal {
		return errors.New("--auto-https needs an --acme-directory with a loopback or private IP address here")
	}
	return nil
}

func isLocalURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(u.Hostname())
	return err == nil && (ip.IsLoopback() || ip.IsPrivate())
}
