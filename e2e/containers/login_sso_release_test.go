package containers

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	providerAddress = fleetServer + ":3000"

	// providerConfig makes Gitea an OpenID Connect provider.
	providerConfig = `[server]
ROOT_URL = http://` + providerAddress + `/
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
`

	// importOAuth2Proxy builds the image $2 from the binary $1. Like the official image, it does not run as root.
	importOAuth2Proxy = `cp "$1" oauth2-proxy
tar -ch oauth2-proxy $(ldd /usr/bin/caddy | grep -o '/[^ ]*') |
	docker import -c 'ENTRYPOINT ["/oauth2-proxy"]' -c 'USER 65532' - "$2"`
)

func TestReleaseSingleSignOnRecipeSignsInWithABrowser(t *testing.T) {
	harness.Parallel(t)
	prereq.Browser(t)
	proxy, gitea := harness.FetchCondaBinary(t, "oauth2-proxy"), harness.FetchCondaBinary(t, "gitea")
	s := newLoginSite(t)
	start := strings.Fields(docs.Command(t, docs.LoginPage, "docker run -d --name sso"))
	image := start[len(start)-1] // It gets the binary that the harness pins, which may be an earlier patch release.
	s.WriteFile("import-proxy.sh", importOAuth2Proxy)
	s.run("sh -e import-proxy.sh " + proxy + " " + image)

	s.WriteFile("sso.env", s.startProvider(gitea).Replace(s.block("ini", "OAUTH2_PROXY")))
	s.follow("--name sso")
	s.Start("docker logs --follow sso") // Only this log says why a sign-in has failed.
	s.awaitInService("sso")
	s.follow("my/wiki")
	s.awaitRefusal("wiki")
	const site = " https://wiki.example.org"
	// oauth2-proxy answers 200 at its own /ping, so the caller's path must not decide.
	for _, request := range []string{forgedIdentity + site, site + "/ping", "-b _oauth2_proxy=forged" + site} {
		s.assertRefused(unlistedCaller, request, 302)
	}

	chromium := s.startBrowser()
	must.NoError(t, s.signIn(chromium, "ann").AwaitText(harness.Context(t), "email=[ann@example.org] uri=/page?x=1"))
	outsider := s.signIn(chromium, "bob")
	must.NoError(t, outsider.AwaitText(harness.Context(t), "403"))
	must.NoError(t, outsider.Until(harness.Context(t), "location.host === 'sso.example.org'"))
	s.AwaitOutput(fleetServer, lan.PrintStatus, "all is well")
}

// startProvider starts Gitea with a client for the recipe, and with the users ann@example.org and bob@example.net. It
// returns the values for the recipe's placeholders.
func (s *loginSite) startProvider(binary string) *strings.Replacer {
	t := s.T
	t.Helper()
	s.WriteFile("gitea/app.ini", s.Renames.Replace(providerConfig))
	// Gitea's own RSA key takes long to generate. ES256 is no way out, because Gitea publishes a coordinate without its
	// leading zeros, which makes about one key in 128 invalid.
	s.run("mkdir -p gitea/data/jwt; openssl genpkey -algorithm RSA -out gitea/data/jwt/private.pem")
	// Gitea refuses to run as root.
	gitea := fmt.Sprintf("unshare --map-user=65534 --map-group=65534 env USER=nobody %s --work-path %[2]s --config %[2]s/app.ini ",
		binary, s.Home+"/gitea")
	s.Script(fleetServer, gitea+"migrate")
	for name, domain := range map[string]string{"ann": "example.org", "bob": "example.net"} {
		s.Script(fleetServer, fmt.Sprintf("%s admin user create --must-change-password=false --password %s --username %s --email %[3]s@%s",
			gitea, caddyPassword, name, domain))
	}
	s.StartOn(fleetServer, gitea+"web")
	issuer := "http://" + providerAddress
	s.AwaitOutput(fleetServer, "curl -sSf "+issuer+"/.well-known/openid-configuration", `"`+issuer+`"`)

	var client struct {
		ID     string `json:"client_id"`
		Secret string `json:"client_secret"`
	}
	response := s.Script(fleetServer, "curl -sSf -u ann:"+caddyPassword+" "+issuer+"/api/v1/user/applications/oauth2 --json "+
		`'{"name": "sso", "confidential_client": true, "redirect_uris": ["https://sso.example.org/oauth2/callback"]}'`)
	must.NoError(t, json.Unmarshal([]byte(response), &client))
	return strings.NewReplacer("YOUR_ISSUER_URL", s.Renames.Replace(issuer), "YOUR_CLIENT_ID", client.ID, "YOUR_CLIENT_SECRET", client.Secret)
}

// startBrowser starts a Chromium that reaches only the sites and the provider, and does so from a caller's machine.
func (s *loginSite) startBrowser() *browser.Browser {
	t := s.T
	t.Helper()
	rules := fmt.Sprintf("MAP *.example.org %s, MAP %s %s, MAP * ~NOTFOUND",
		s.forwardFromCaller(fleetServer+":443"), s.Addr(fleetServer), s.forwardFromCaller(providerAddress))
	chromium := must.Get(browser.Start(harness.ContextFor(t, 5*harness.Timeout),
		chromedp.Flag("host-resolver-rules", rules), chromedp.Flag("no-proxy-server", true), chromedp.IgnoreCertErrors))(t)
	t.Cleanup(chromium.Stop)
	return chromium
}

// forwardFromCaller returns a loopback address whose connections lead from a caller's machine to target.
func (s *loginSite) forwardFromCaller(target string) string {
	t := s.T
	t.Helper()
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	var running sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		running.Wait() // The browser has exited by now, which ends every connection.
	})
	copyAndClose := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
		from.Close()
	}
	running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := s.Dialer(unlistedCaller)(t.Context(), "tcp", s.Renames.Replace(target))
			if err != nil {
				near.Close()
				continue
			}
			running.Go(func() { copyAndClose(near, far) })
			running.Go(func() { copyAndClose(far, near) })
		}
	})
	return listener.Addr().String()
}

// signIn opens a page of the wiki in a tab without cookies, and goes through the provider's login and consent forms.
func (s *loginSite) signIn(chromium *browser.Browser, user string) *browser.Page {
	t := s.T
	t.Helper()
	page, closeTab, err := chromium.Tab()
	must.NoError(t, err)
	t.Cleanup(closeTab)
	must.NoError(t, page.Do(chromedp.Navigate("https://wiki.example.org/page?x=1")))
	must.NoError(t, page.Until(harness.Context(t), "document.querySelector('#password')"))
	must.NoError(t, page.Until(harness.Context(t), fmt.Sprintf(
		"(document.querySelector('#user_name').value = %q, document.querySelector('#password').value = %q)", user, caddyPassword)))
	must.NoError(t, page.Until(harness.Context(t), "press('form button.primary')"))
	must.NoError(t, page.Click(harness.Context(t), "", "Authorize Application"))
	return page
}
