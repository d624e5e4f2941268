package autohttps

import (
	"context"
	"io"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

const (
	otherClientTimeout = time.Second
	maxAnswerSize      = 1 << 10 // In bytes.
)

// ChallengeHandler answers the HTTP challenges that Envoy forwards. thumbprint is Keeper.Thumbprint.
//
// Another ACME client, such as certbot, may listen at otherClient. It is asked first, even for the fleet's hosts, because
// it knows its own tokens, whereas the fleet's answer fits any token.
func ChallengeHandler(thumbprint func(host string) string, otherClient netip.AddrPort) http.Handler {
	// The answer echoes the token, so nothing but base64url may pass for one.
	challengePath := regexp.MustCompile("^" + regexp.QuoteMeta(sitekeys.ChallengePath) + "([A-Za-z0-9_-]{1,256})$")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		match := challengePath.FindStringSubmatch(r.URL.EscapedPath())
		if match == nil || r.Method != http.MethodGet {
			http.NotFound(w, r)
			return
		}
		token := match[1]
		answer := askOtherClient(r.Context(), otherClient, r.Host, token)
		if own := thumbprint(strings.ToLower(userinput.Host(r.Host))); answer == "" && own != "" {
			answer = token + "." + own
		}
		if answer == "" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "text/plain")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		_, _ = io.WriteString(w, answer) // #nosec G705 -- it is sent as plain text; an error means that the CA has gone
	})
}

// askOtherClient returns the answer of the ACME client at addr, or "" if there is none or it does not know the token.
func askOtherClient(ctx context.Context, addr netip.AddrPort, host, token string) string {
	ctx, cancel := context.WithTimeout(ctx, otherClientTimeout)
	defer cancel()
	url := "http://" + addr.String() + sitekeys.ChallengePath + token
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody) // #nosec G704 -- the address is from a flag
	if err != nil {
		return ""
	}
	req.Host = host
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswerSize))
	if err != nil || resp.StatusCode != http.StatusOK || !strings.HasPrefix(string(answer), token+".") {
		return ""
	}
	return string(answer)
}
