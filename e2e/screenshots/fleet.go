package main

import (
	"context"
	"math"
	"math/rand/v2"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

var zones = []string{"eu-west-1a", "eu-west-1b", "eu-west-1c"}

// services are those of a small online shop. The rates add up to about 70 requests per second.
var services = []struct {
	name    string
	perZone int     // Endpoints in each zone.
	rate    float64 // Average requests per second.
	release release
}{
	{"accounts", 1, 5, release{version: "3.2.0", latency: 20 * time.Millisecond}},
	{"cart", 2, 7, release{version: "1.9.4", latency: 15 * time.Millisecond}},
	{"catalog", 2, 11, release{version: "5.0.1", latency: 30 * time.Millisecond}},
	{"checkout", 1, 4, release{version: "1", latency: 70 * time.Millisecond}},
	{"images", 2, 12, release{version: "0.8.0", latency: 8 * time.Millisecond}},
	{"inventory", 1, 3, release{version: "2.1.0", latency: 12 * time.Millisecond}},
	{"payments", 2, 4, release{version: "4.4.2", latency: 120 * time.Millisecond}},
	{"reviews", 1, 2, release{version: "1.0.7", latency: 25 * time.Millisecond}},
	{"search", 1, 8, searchRelease},
	{"shop", 2, 14, release{version: "2.3.0", latency: 45 * time.Millisecond}},
}

var searchRelease = release{version: "7.1.0", latency: 60 * time.Millisecond}

// routes has the host names of the services that are public.
var routes = map[string][]string{
	"shop":     {"shop.example.org", "www.example.org"},
	"checkout": {"shop.example.org/checkout"},
	"images":   {"images.example.org"},
}

// shopFleet has two EDS servers, an Envoy in each zone, and an HTTPS Envoy for the sites. Its endpoints are HTTP servers in
// this process that register over HTTP, which costs far less CPU time than a process for each.
type shopFleet struct {
	*testfleet.Fleet
	envoys    []*testfleet.Fleet
	endpoints map[string][]*endpoint // By service, in the order of their start.
}

func newShopFleet(binary, dir string) (*shopFleet, error) {
	addresses, err := freeport.Addresses()
	if err != nil {
		return nil, err
	}
	options := localfleet.Options{
		Binary:    binary,
		Dir:       dir,
		Addresses: addresses,
		Pool:      testfleet.UniquePoolName(),
	}
	return &shopFleet{Fleet: testfleet.NewFleet(options), endpoints: make(map[string][]*endpoint)}, nil
}

func (f *shopFleet) kill() {
	for _, envoy := range f.envoys {
		envoy.Kill()
	}
	f.Kill()
}

// start starts all processes, and a load that lasts until ctx is done.
func (f *shopFleet) start(ctx context.Context) error {
	const checkSites = "--no-site-checks=false" // Package localfleet turns the checks off by default.
	if _, err := f.EDS(ctx, checkSites); err != nil {
		return err
	}
	second, err := freeport.Addresses()
	if err != nil {
		return err
	}
	if _, err := f.StartEDSAt(second, checkSites, "--join", f.Addresses.Gossip); err != nil {
		return err
	}
	for _, service := range services {
		for range service.perZone {
			if err := f.addEndpoints(ctx, service.name, service.release, zones...); err != nil {
				return err
			}
		}
	}
	servers := f.Addresses.HTTP + "," + second.HTTP
	tlsDir, err := issueSiteCertificate(f.Dir)
	if err != nil {
		return err
	}
	err = f.startEnvoy(ctx, siteAddress+":443", "--node-id", "edge", "--zone", zones[0], "--server", servers, "--tls-dir", tlsDir)
	if err != nil {
		return err
	}
	var clients []*testfleet.Client
	for _, zone := range zones {
		free, err := freeport.Addresses()
		if err != nil {
			return err
		}
		if err := f.startEnvoy(ctx, free.Listener, "--node-id", machineIn(zone), "--zone", zone, "--server", servers); err != nil {
			return err
		}
		clients = append(clients, testfleet.NewClient(free.Listener, true))
	}
	for _, service := range services {
		go sendRequests(ctx, clients, service.name, service.rate)
	}
	return nil
}

// startEnvoy starts a dynamic Envoy and waits until it is ready.
func (f *shopFleet) startEnvoy(ctx context.Context, listener string, flags ...string) error {
	free, err := freeport.Addresses()
	if err != nil {
		return err
	}
	options := f.Options
	options.Addresses.Listener, options.Addresses.Admin = listener, free.Admin
	envoy := testfleet.NewFleet(options)
	f.envoys = append(f.envoys, envoy)
	process, err := envoy.StartDynamicEnvoy("delta-ads", flags...)
	if err != nil {
		return err
	}
	return process.Await(ctx, envoy.Admin.Ready)
}

// sendRequests sends requests until ctx is done, at a rate that drifts around the average. The clients' timeout limits how
// many are in flight.
func sendRequests(ctx context.Context, envoys []*testfleet.Client, service string, average float64) {
	began, phase, period := time.Now(), 2*math.Pi*rand.Float64(), 300+300*rand.Float64()
	for i := 0; ; i++ {
		rate := average * (1 + 0.25*math.Sin(phase+2*math.Pi*time.Since(began).Seconds()/period))
		if backoff.Sleep(ctx, time.Duration((0.5+rand.Float64())/rate*float64(time.Second))) != nil {
			return
		}
		go envoys[i%len(envoys)].WithHost(service).Get(ctx)
	}
}
