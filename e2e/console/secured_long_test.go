package console

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	firstServer, secondServer, containerHost = "10.0.0.5", "10.0.0.6", "10.0.0.7"

	longService   = "customer-billing-reconciliation-export-worker-eu-west-prod"
	longMachine   = "billing-workers-frankfurt-rack-14-machine-07"
	longContainer = "customer-billing-reconciliation-export-worker-replica-"
	longSite      = "billing-reconciliation.customers.eu-west.example.org"
)

// securedFleet has two EDS servers with a CA and encrypted gossip, an HTTPS Envoy, and a machine with two containers.
type securedFleet struct {
	*engines.Engine
	console *localfleet.Process // The command rollcall console, on the first server's machine.
	tab     webconsole.Tab
}

func TestLongEveryScreenOfASecuredFleetWithDocker(t *testing.T) {
	harness.Parallel(t)
	f := newSecuredFleet(t, func(m *lan.Machines) *engines.Engine { return engines.StartDocker(m, containerHost) })
	f.assertDrainFollowsContainer()
	c, service := f.tab, "#/services/"+longService
	screens := append(everyScreen,
		screen{service, longService}, screen{service + "?tab=topology", longService}, screen{service + "?tab=history", longService},
		screen{service + "?tab=assignment", longService}, screen{service + "/" + f.addressOf(1), f.addressOf(1)},
		screen{"#/machines/" + longMachine, longMachine}, screen{"#/envoys/edge", "edge"}, screen{"#/", ""})
	for _, s := range screens {
		c.Visit(s.at)
		awaitLoaded(c, s.shows)
		for _, width := range []int64{phoneWidth, laptopWidth} {
			resize(c, width)
			c.Until(isReadable)
		}
		c.AssertNoProblems()
	}
	c.AwaitText("operator")
	c.Until("document.querySelector('.figure') && !says(document.body).includes('Get started')")
	c.Visit("#/pool?keys=1")
	c.AwaitText("3 of 3 members 3 of 3 members")

	must.NoError(t, f.console.Stop(harness.Context(t)))
	f.startConsole()
	c.AwaitText("open the address that `rollcall console` has printed")
}

func TestReleaseDrainFromTheConsoleFollowsAPodmanContainer(t *testing.T) {
	harness.Parallel(t)
	f := newSecuredFleet(t, func(m *lan.Machines) *engines.Engine { return engines.StartPodman(m, containerHost)[0] })
	f.assertDrainFollowsContainer()
	f.tab.AssertNoProblems()
}

func newSecuredFleet(t *testing.T, startEngine func(*lan.Machines) *engines.Engine) *securedFleet {
	m := lan.New(t, firstServer, secondServer, containerHost)
	harness.GoBuild(t, "e2e/testdata/release", m.Home)
	m.StartFirstServer(firstServer, "rollcall eds --ip "+firstServer)
	m.AddServer("rollcall", secondServer, firstServer, "eds-2", "")
	m.Admit("rollcall", containerHost, firstServer, longMachine, "")
	f := &securedFleet{Engine: startEngine(m)}
	f.Sh(`tar -c release | docker import -c "ENTRYPOINT [\"/release\", \"1\"]" -c "EXPOSE 8080" - my/shop:1`)
	harness.AwaitLog(t, f.Start("rollcall agent"), "connected to an EDS server")
	f.runContainer(1)
	f.runContainer(2)

	chain, key, err := must.Get(certs.NewCA("authority for tests", 0))(t).Issue(certs.Leaf{Hosts: []string{longSite}})
	must.NoError(t, err)
	m.WriteFile("tls/site.crt", string(chain))
	m.WriteFile("tls/site.key", string(key))
	m.StartOn(secondServer, "rollcall envoy run --dynamic --node-id edge --listen :443 --tls-dir tls")
	m.Script(firstServer, "rollcall route set "+longSite+" "+longService+" --ahead")
	m.AwaitOutput(secondServer, "rollcall clients", "edge")

	h := harness.New(t)
	tunnel(t, h.Addresses.HTTP, m.Dialer(firstServer))
	f.tab.Fleet = h
	loginURL := f.startConsole()
	f.tab = webconsole.Open(h)
	must.NoError(t, f.tab.Page.Do(chromedp.Navigate(loginURL)))
	f.tab.AwaitText("2 EDS servers")
	f.tab.AssertNoScriptErrors() // The first visit had no cookie.
	return f
}

// tunnel forwards the requests for an address to the same address on another machine, as the manual does with SSH.
func tunnel(t *testing.T, address string, dial localfleet.Dial) {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.Transport = &http.Transport{DialContext: dial, DisableKeepAlives: true}
	proxy.ErrorLog = log.New(io.Discard, "", 0) // The test restarts the command behind the tunnel.
	server := &http.Server{Handler: proxy}
	listener := must.Get(net.Listen("tcp", address))(t)
	done := make(chan error)
	go func() { done <- server.Serve(listener) }()
	t.Cleanup(func() {
		_ = server.Close()
		<-done
	})
}

// startConsole returns the URL that logs the browser in.
func (f *securedFleet) startConsole() string {
	f.console = f.StartOn(firstServer, "rollcall console --no-browser --listen "+f.tab.Addresses.HTTP)
	harness.AwaitLog(f.T, f.console, "login=")
	return regexp.MustCompile(`http://\S+`).FindString(f.console.Log())
}

func (f *securedFleet) runContainer(n int) {
	f.Sh(fmt.Sprintf("docker run -d -p 8080 --name %s%d --label rollcall.service=%s my/shop:1", longContainer, n, longService))
}

func (f *securedFleet) addressOf(n int) string {
	port := f.Sh(fmt.Sprintf("docker port %s%d 8080 | head -n 1 | cut -d: -f2", longContainer, n))
	return f.Addr(containerHost) + ":" + strings.TrimSpace(port)
}

// assertDrainFollowsContainer recreates a container while its dialog is open, and again after it has been drained.
func (f *securedFleet) assertDrainFollowsContainer() {
	c := f.tab
	recreate := func() string {
		before := f.addressOf(1)
		f.Sh("docker rm -f " + longContainer + "1")
		f.runContainer(1)
		after := f.addressOf(1)
		if after == before {
			f.T.Fatalf("the container has kept its address %s", after)
		}
		return after
	}
	c.Visit("#/services/" + longService)
	c.AwaitText("2 of 2 in service")
	resize(c, laptopWidth)
	c.Until(fmt.Sprintf("says(document.querySelector('[data-table=Endpoints] td.place')).includes(%q)", longContainer))
	c.Click(f.addressOf(1), "Change")
	c.AwaitPreview()
	awaitRow(c, recreate(), "● up")
	c.Click("", "Drain")
	c.AwaitText("1 of 1 Envoy acknowledged")
	closeDialog(c)

	awaitRow(c, recreate(), "⊘ out drained by")
	admin := testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, f.Dialer(secondServer))
	harness.Eventually(f.T, func(ctx context.Context) error {
		got, err := admin.HealthyAddrs(ctx, longService)
		if err == nil && !slices.Equal(got, []string{f.addressOf(2)}) {
			err = fmt.Errorf("envoy has %q, want only the second container", got)
		}
		return err
	})
}
