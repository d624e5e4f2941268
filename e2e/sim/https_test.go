package sim

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/autohttps"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/testutil/simnet"
)

// This file simulates automatic HTTPS: two EDS servers order from a fake ACME CA, and are disturbed at each request of the
// order. A simulated machine has no DNS, so the servers order as they do behind NAT.

// orderSteps are the requests of an order, in sequence.
var orderSteps = []string{"account", "order", "authorization", "finalize", "certificate"}

func TestDisturbedOrderCostsAtMostTwoCertificates(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	t.Setenv("NO_PROXY", "*")
	dir := newDiskDir(t)
	defer os.RemoveAll(dir)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, dir, &tally{counts: make(map[string]int)})
		w.mu.Lock()
		defer w.mu.Unlock()
		defer w.shutDown()
		ca, keeper := w.startFleetWithHTTPS()
		for _, disturbance := range w.orderDisturbances() {
			steps := orderSteps
			if testing.Short() {
				steps = steps[len(steps)-1:]
			}
			for _, step := range steps {
				host := disturbance.name + "-at-" + step + ".example.org"
				w.disturbOrder(ca, host, step, disturbance)
				w.awaitCertificate(keeper, host)
			}
		}
		w.sleep(3 * time.Minute) // A further order would have started by then.
		for host, count := range ca.issued {
			if count > 2 {
				t.Errorf("%s has cost %d certificates", host, count)
			}
		}
		w.expectSameCertificates(keeper)
	})
}

// orderDisturbance happens to the server that is ordering.
type orderDisturbance struct {
	name       string
	begin, end func(*server)
}

func (w *world) orderDisturbances() []orderDisturbance {
	var repairs []func()
	partition := func(*server) {
		first, second := []*simnet.Machine{w.servers[0].machine.net}, []*simnet.Machine{w.servers[1].machine.net}
		repairs = []func(){w.net.Block(first, second), w.net.Block(second, first)}
	}
	heal := func(*server) {
		for _, repair := range repairs {
			repair()
		}
	}
	return []orderDisturbance{
		{"kill", func(s *server) { s.process.kill() }, w.startServer},
		{"full-disk", func(s *server) { s.machine.net.SetDiskFull(true) }, func(s *server) { s.machine.net.SetDiskFull(false) }},
		{"partition", partition, heal},
	}
}

// disturbOrder gives host a route, and disturbs the first server that reaches the given step of its order.
func (w *world) disturbOrder(ca *fakeCA, host, step string, disturbance orderDisturbance) {
	var victim *server
	ca.onRequest = func(s *server, reached string) {
		if victim == nil && reached == step {
			victim = s
			disturbance.begin(s)
		}
	}
	_, err := w.operate(request{method: http.MethodPut, path: "/routes/" + host, body: object{"services": object{"shop": 1}}})
	w.must(err)
	w.sleepUntil(2*time.Minute, "the order of "+host+" has reached the step "+step, func() bool { return victim != nil })
	w.sleep(w.plan.between(time.Second, time.Minute))
	disturbance.end(victim)
}

func (w *world) sleepUntil(limit time.Duration, what string, isDone func() bool) {
	for deadline := time.Now().Add(limit); !isDone(); w.sleep(time.Second) {
		if time.Now().After(deadline) {
			w.t.Fatalf("after %s, it is not true that %s", limit, what)
		}
	}
}

func (w *world) awaitCertificate(keeper *autohttps.Keeper, host string) {
	w.sleepUntil(15*time.Minute, "the Envoy has a certificate for "+host, func() bool {
		return len(filter(keeper.Certificates(), func(c sitekeys.Certificate) bool { return c.Host == host })) > 0
	})
}

func (w *world) expectSameCertificates(keeper *autohttps.Keeper) {
	for _, s := range w.servers {
		var listed struct{ Certificates []client.SiteCertificate }
		w.must(w.ask(s, "/certificates", &listed))
		served := keeper.Certificates()
		if len(listed.Certificates) != len(served) {
			w.t.Fatalf("%s lists %d hosts, and the Envoy has %d", s.machine.name, len(listed.Certificates), len(served))
		}
		for i, c := range served {
			chain, err := c.Parse()
			w.must(err)
			if listed.Certificates[i].Serial != chain[0].SerialNumber.Text(16) {
				w.t.Errorf("%s and the Envoy have different certificates for %s", s.machine.name, c.Host)
			}
		}
	}
}

// startFleetWithHTTPS starts a CA, two servers, and the part of `rollcall envoy run --https` that fetches certificates.
func (w *world) startFleetWithHTTPS() (*fakeCA, *autohttps.Keeper) {
	w.hasCA = true
	for i := range 2 {
		m := w.addMachine(fmt.Sprint("eds-", i+1), 1+i, joinclient.EDS)
		m.server = &server{machine: m, dataDir: w.newDataDir()}
		w.servers = append(w.servers, m.server)
	}
	edge := w.addMachine("edge", 21, joinclient.EDS) // The role includes the permission to fetch keys.
	w.operator = newOperator(w.addMachine("laptop", 31, joinclient.Operator))
	ca, config := w.startCA()
	for _, s := range w.servers {
		s.autoHTTPS = config
	}
	w.startFleet()
	w.sleep(afterServerStart)
	_, err := w.operate(request{
		method: http.MethodPost, path: "/edsservice/shop", body: object{"hosts": []object{{"ip_address": edge.addr, "port": 80}}},
	})
	w.must(err)

	p := w.newProcess(edge, "rollcall envoy run")
	apis := w.settings(edge).APIs()
	keeper, err := autohttps.Open(autohttps.Options{
		Dir:     w.newDataDir(),
		Servers: func() []string { return apis },
		Fetch: func(ctx context.Context, server string, r sitekeys.Request) (sitekeys.Response, error) {
			return sitekeys.Exchange[sitekeys.Response](ctx, edge.dir.Dial, server, r)
		},
		Logger: p.logger,
	})
	w.must(err)
	w.goroutines.Go(func() { keeper.Run(p.ctx) })
	return ca, keeper
}

// fakeCA is an ACME server that considers every host validated.
type fakeCA struct {
	world     *world
	authority *certs.CA
	issued    map[string]int // The number of certificates, by host.
	chains    [][]byte
	// onRequest is called after a request has taken effect, and before its response is sent.
	onRequest func(from *server, step string)
}

func (w *world) startCA() (*fakeCA, eds.AutoHTTPS) {
	m := w.addMachine("ca", 41, joinclient.Envoy)
	m.net.PowerOn()
	authority, err := certs.NewCA("fake", 0)
	w.must(err)
	chain, key, err := authority.Issue(certs.Leaf{Hosts: []string{m.addr.String()}})
	w.must(err)
	pair, err := tls.X509KeyPair(chain, key)
	w.must(err)
	lis, err := w.newProcess(m, "ca").net.Listen("tcp", m.at(443).String())
	w.must(err)
	ca := &fakeCA{world: w, authority: authority, issued: make(map[string]int)}
	w.serve(tls.NewListener(lis, &tls.Config{Certificates: []tls.Certificate{pair}}), ca)
	config := eds.AutoHTTPS{Directory: "https://" + m.addr.String() + "/directory", RootsFile: filepath.Join(w.dir, "acme-ca.pem")}
	w.must(os.WriteFile(config.RootsFile, authority.PEM, 0o600))
	return ca, config
}

func (ca *fakeCA) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	var message struct{ Payload string }
	_ = json.NewDecoder(r.Body).Decode(&message) // Some requests have no body.
	step, number, _ := strings.Cut(r.URL.Path[1:], "/")
	ca.world.mu.Lock()
	body := ca.respond("https://"+r.Host, step, number, message.Payload)
	for _, s := range ca.world.servers {
		if strings.HasPrefix(r.RemoteAddr, s.machine.addr.String()+":") {
			ca.onRequest(s, step)
		}
	}
	ca.world.mu.Unlock()
	out.Header().Set("Replay-Nonce", "nonce")
	out.Header().Set("Location", "https://"+r.Host+"/resource")
	out.Header().Set("Content-Type", "application/json")
	if step == "certificate" {
		out.Header().Set("Content-Type", "application/pem-certificate-chain")
	}
	fmt.Fprint(out, body)
}

func (ca *fakeCA) respond(base, step, number, payload string) string {
	switch step {
	case "directory":
		return fmt.Sprintf(`{"newNonce": "%[1]s/nonce", "newAccount": "%[1]s/account", "newOrder": "%[1]s/order"}`, base)
	case "order":
		return fmt.Sprintf(`{"status": "ready", "authorizations": ["%[1]s/authorization"], "finalize": "%[1]s/finalize"}`, base)
	case "finalize":
		ca.issue(payload)
		return fmt.Sprintf(`{"status": "valid", "certificate": "%s/certificate/%d"}`, base, len(ca.chains)-1)
	case "certificate":
		i, err := strconv.Atoi(number)
		ca.world.must(err)
		return string(ca.chains[i])
	default:
		return `{"status": "valid"}`
	}
}

func (ca *fakeCA) issue(payload string) {
	w := ca.world
	decoded, err := base64.RawURLEncoding.DecodeString(payload)
	w.must(err)
	var finalize struct{ CSR string }
	w.must(json.Unmarshal(decoded, &finalize))
	der, err := base64.RawURLEncoding.DecodeString(finalize.CSR)
	w.must(err)
	csr, err := x509.ParseCertificateRequest(der)
	w.must(err)
	chain, err := ca.authority.Sign(certs.Leaf{Hosts: csr.DNSNames}, csr.PublicKey.(*ecdsa.PublicKey))
	w.must(err)
	ca.issued[csr.DNSNames[0]]++
	ca.chains = append(ca.chains, chain)
}
