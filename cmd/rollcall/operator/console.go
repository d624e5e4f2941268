package operator

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func newConsole() *cobra.Command {
	var (
		flags     remoteFlags
		listen    = netip.MustParseAddrPort("127.0.0.1:0")
		noBrowser bool
	)
	c := &cobra.Command{
		Use:   "console",
		Short: "Open the web console in this machine's browser",
		Long: `Serves the web console on a loopback address and forwards its requests to an EDS
server, using the certificate from "rollcall join". You do not have to log in,
and the browser shows no certificate warning.

The printed URL contains a secret. Anyone on this machine who has the full URL
can use the console until the command exits.`,
		Example: "  rollcall console\n  rollcall console --no-browser --listen 127.0.0.1:9000",
		Args:    cli.NoArgs,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			if !listen.Addr().IsLoopback() {
				return cli.Usage(
					fmt.Errorf("--listen %s can be reached from other machines: use a loopback address", listen))
			}
			lis, err := net.Listen("tcp", listen.String())
			if err != nil {
				return err
			}
			p := newConsoleProxy(lis.Addr(), c.Forward())
			loginURL := "http://" + lis.Addr().String() + "/?" + loginParameter + "="
			if _, err := fmt.Fprintln(out, loginURL+p.secret); err != nil {
				return errors.Join(err, lis.Close())
			}
			if !noBrowser {
				openBrowser(ctx, loginURL+p.ticket)
			}
			server := &http.Server{Handler: p, ReadHeaderTimeout: 5 * time.Second}
			defer context.AfterFunc(ctx, func() { _ = server.Close() })()
			if err := server.Serve(lis); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		}),
	}
	flags.add(c)
	cli.AddrPortVar(c.Flags(), &listen, "listen", listen.String(),
		"loopback address to serve the console on; port 0 picks a free port")
	c.Flags().BoolVar(&noBrowser, "no-browser", false, "print the URL without opening a browser")
	return c
}

// openBrowser opens the URL in the user's browser, if there is one.
func openBrowser(ctx context.Context, address string) {
	for _, program := range []string{"xdg-open", "open"} {
		if path, err := exec.LookPath(program); err == nil {
			// A failure is harmless, because the URL is also printed.
			_ = exec.CommandContext(ctx, path, address).Start()
			return
		}
	}
}

// The query parameter and the cookie that carry a consoleProxy's secret.
const (
	loginParameter = "login"
	loginCookie    = "rollcall-console"
)

// consoleProxy forwards a local browser's requests to an EDS server. The browser must first present a secret, because
// other users of the machine can also reach the loopback port.
type consoleProxy struct {
	secret string
	// A single-use substitute for secret. It is passed to the browser as an argument, which all users of the machine
	// can read.
	ticket     string
	ticketUsed atomic.Bool // Whether the ticket has been redeemed.
	cookieName string      // The name includes the port, because browsers share cookies between the ports of a host.
	next       http.Handler
}

func newConsoleProxy(addr net.Addr, next http.Handler) *consoleProxy {
	_, port, _ := net.SplitHostPort(addr.String()) // A TCP address always has a port.
	return &consoleProxy{
		secret:     rand.Text(),
		ticket:     rand.Text(),
		cookieName: loginCookie + "-" + port,
		next:       next,
	}
}

// ServeHTTP implements http.Handler.
func (p *consoleProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	presented := r.URL.Query().Get(loginParameter)
	isLogin := matchesSecret(presented, p.secret)
	if !isLogin && matchesSecret(presented, p.ticket) {
		isLogin = !p.ticketUsed.Swap(true) // The ticket works only once.
	}
	if isLogin {
		// #nosec G124 -- The cookie is not Secure because the port serves plain HTTP on loopback.
		http.SetCookie(w, &http.Cookie{
			Name:     p.cookieName,
			Value:    p.secret,
			Path:     "/",
			HttpOnly: true,
			SameSite: http.SameSiteStrictMode,
		})
		w.Header().Set("Referrer-Policy", "no-referrer")
		http.Redirect(w, r, (&url.URL{Path: "/"}).String(), http.StatusSeeOther)
		return
	}
	cookie, err := r.Cookie(p.cookieName)
	if err != nil || !matchesSecret(cookie.Value, p.secret) {
		http.Error(w, "open the address that `rollcall console` has printed", http.StatusForbidden)
		return
	}
	p.next.ServeHTTP(w, r)
}

func matchesSecret(presented, secret string) bool {
	return subtle.ConstantTimeCompare([]byte(presented), []byte(secret)) == 1
}
