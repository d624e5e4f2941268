package install

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// The public addresses exist only in the test's network namespaces.
const (
	publicCaller = "203.0.113.2"
	publicWeb1   = "203.0.113.5"
	publicWeb2   = "203.0.113.6"
	publicCDN    = "203.0.113.9"
)

// productionFleet is the fleet of the page "Go to production", with DNS, outside callers and monitoring. Each site has
// a service of its own, and goes by that service's name: the site shop is shop.example.org.
type productionFleet struct {
	*pebble.Fleet
	web1, web2 *rentedMachine
	records    sync.Map // The addresses that DNS lists, by host name.
	callers    map[siteAt]*outsideCaller
	monitor    *fleetMonitor
	consoleURL string // Empty until an outage needs the console.
}

// siteAt is a site at one of its public addresses.
type siteAt struct{ site, address string }

func hostOfSite(site string) string { return site + ".example.org" }

// rentProductionMachines returns a fleet on whose machines rollcall is not installed yet. app is the binary for the images.
func rentProductionMachines(t *testing.T, app string) *productionFleet {
	p := &productionFleet{callers: make(map[siteAt]*outsideCaller)}
	p.Fleet = pebble.NewWithDNS(t, p.lookUp)
	for host, address := range map[string]string{
		pebble.CAHost: publicCaller, pebble.FirstServer: publicWeb1, pebble.SecondServer: publicWeb2, pebble.SpareHost: publicCDN,
	} {
		p.Script(host, "ip address add "+address+"/24 dev eth0")
	}
	p.web1 = rent(p.Fleet, pebble.FirstServer, "web-1", app)
	p.web2 = rent(p.Fleet, pebble.SecondServer, "web-2", app)
	return p
}

// newProductionFleet follows the page up to the deploy of shop.
func newProductionFleet(t *testing.T, app string) *productionFleet {
	p := rentProductionMachines(t, app)
	p.web1.sh(p.pageCommand("apt install"))
	p.web2.sh(p.pageCommand("apt install"))
	p.web1.follow(p.pageCommand("rollcall init --ip"))
	invitation := strings.Fields(p.web1.follow(p.pageCommand("rollcall invite") + " --yes"))
	p.web2.follow(strings.Replace(p.pageCommand("rollcall join"), "TOKEN", invitation[len(invitation)-1], 1))
	p.web2.follow("rollcall init")
	p.monitor = startFleetMonitor(p)

	p.setDNS("shop", publicWeb1, publicWeb2)
	p.web1.follow(p.pageCommand("rollcall route set"))
	p.onBothMachines(p.pageCommand("docker run"))
	return p
}

func (p *productionFleet) pageCommand(prefix string) string {
	return docs.Command(p.T, docs.ProductionPage, prefix)
}

// onBothMachines runs a command on web-1, and then on web-2 with that machine's address.
func (p *productionFleet) onBothMachines(command string) {
	p.web1.sh(command)
	p.web2.sh(strings.ReplaceAll(command, p.web1.host, p.web2.host))
}

func (p *productionFleet) setDNS(site string, addresses ...string) {
	p.records.Store(hostOfSite(site), addresses)
}

func (p *productionFleet) lookUp(host string) []string {
	record, _ := p.records.Load(host)
	addresses, _ := record.([]string)
	return addresses
}

// addSite lists both machines in DNS, and starts the site's only container on m.
func (p *productionFleet) addSite(m *rentedMachine, site string) {
	p.setDNS(site, publicWeb1, publicWeb2)
	m.runSite(site, routeLabel(site), healthLabel)
}

const healthLabel = "-l rollcall.health=/healthz"

func routeLabel(site string) string { return "-l rollcall.route=" + hostOfSite(site) }

// runSite starts a container that is named after the site.
func (m *rentedMachine) runSite(site string, labels ...string) {
	m.sh(fmt.Sprintf("docker run -d --restart unless-stopped --name %s -p %s::8080 -l rollcall.service=%[1]s %[3]s my/shop:1",
		site, m.host, strings.Join(labels, " ")))
}

// step returns a function that runs lines of shell on the machine.
func (m *rentedMachine) step(lines string) func() { return func() { m.sh(lines) } }

// setModeCommand returns the command that selects a mode of e2e/testdata/site in a site's container.
func setModeCommand(site, mode string) string {
	return fmt.Sprintf("curl -sSf -X POST http://$(docker port %s 8080)/mode/%s", site, mode)
}

// shutDownWeb2 stops the machine's units in the order of a shutdown, and takes it off the network.
func (p *productionFleet) shutDownWeb2() {
	p.web2.sh("systemctl stop 'rollcall-*.service' docker")
	must.NoError(p.T, p.Network.Cut(p.T.Context(), p.Index[p.web2.host], true))
}

func (p *productionFleet) bootWeb2() {
	must.NoError(p.T, p.Network.Cut(p.T.Context(), p.Index[p.web2.host], false))
	must.NoError(p.T, p.web2.Reboot(harness.Context(p.T)))
}

// startCDN starts a reverse proxy at publicCDN, which has a certificate of its own. It forwards each request to the
// first of the host's origins that accepts a connection, and responds with 502 if none does.
func (p *productionFleet) startCDN(originsByHost map[string][]string) {
	transport := &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: p.Roots.Clone(), MinVersion: tls.VersionTLS12},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			host, port, _ := net.SplitHostPort(address)
			for _, origin := range originsByHost[host] {
				if conn, err := p.Dialer(pebble.SpareHost)(ctx, network, net.JoinHostPort(origin, port)); err == nil {
					return conn, nil
				}
			}
			return nil, fmt.Errorf("no origin of %s accepts connections", host)
		},
	}
	server := &http.Server{ReadHeaderTimeout: harness.Timeout, Handler: &httputil.ReverseProxy{
		Transport: transport,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "https", r.In.Host
			if r.In.TLS == nil {
				r.Out.URL.Scheme = "http"
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}}
	server.ErrorLog = log.New(io.Discard, "", 0) // Callers of any other host reject the certificate, as they should.

	ca := must.Get(certs.NewCA("CDN", 0))(p.T)
	p.Roots.AppendCertsFromPEM(ca.PEM)
	chain, key, err := ca.Issue(certs.Leaf{Hosts: slices.Collect(maps.Keys(originsByHost))})
	must.NoError(p.T, err)
	config := &tls.Config{Certificates: []tls.Certificate{must.Get(tls.X509KeyPair(chain, key))(p.T)}, MinVersion: tls.VersionTLS12}

	var serving sync.WaitGroup
	for _, listener := range []net.Listener{p.listenAsCDN("80"), tls.NewListener(p.listenAsCDN("443"), config)} {
		serving.Go(func() { _ = server.Serve(listener) })
	}
	p.T.Cleanup(func() {
		_ = server.Close()
		serving.Wait()
	})
}

func (p *productionFleet) listenAsCDN(port string) (listener net.Listener) {
	must.NoError(p.T, p.Network.Within(p.Index[pebble.SpareHost], func() (err error) {
		listener, err = net.Listen("tcp", net.JoinHostPort(publicCDN, port))
		return err
	}))
	return listener
}
