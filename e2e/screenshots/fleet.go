package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

var zones = []string{"eu-west-1a", "eu-west-1b", "eu-west-1c"}

// services are those of a small online shop. The rates add up to about 70 requests per second.
var services = []struct {
	name    string
	perZone int     // Endpoints in each zone.
	rate    float64 // Average requests per second.
}{
	{"accounts", 1, 5}, {"cart", 2, 7}, {"catalog", 2, 11}, {"checkout", 1, 4}, {"images", 2, 12},
	{"inventory", 1, 3}, {"payments", 2, 4}, {"reviews", 1, 2}, {"search", 1, 8}, {"shop", 2, 14},
}

// shopFleet has two EDS servers and an Envoy in each zone. Its endpoints are HTTP servers in this process that register
// over HTTP, which costs far less CPU time than a process for each.
type shopFleet struct {
	*localfleet.Fleet
	envoys    []*localfleet.Fleet
	endpoints map[string][]*endpoint // By service, in the order of their start.
}

type endpoint struct {
	zone, address string
	crash         func() // Closes the port and the registration request, as the kernel does after a crash.
}

func newShopFleet(ctx context.Context, dir string) (*shopFleet, error) {
	binary, err := binaries.Build(ctx, dir)
	if err != nil {
		return nil, err
	}
	addresses, err := localfleet.FreeAddresses()
	if err != nil {
		return nil, err
	}
	options := localfleet.Options{
		Binary:    binary,
		Dir:       dir,
		Addresses: addresses,
		Pool:      localfleet.UniquePoolName(),
	}
	return &shopFleet{Fleet: localfleet.NewFleet(options), endpoints: make(map[string][]*endpoint)}, nil
}

func (f *shopFleet) kill() {
	for _, envoy := range f.envoys {
		envoy.Kill()
	}
	f.Kill()
}

// start starts all processes, and a load that lasts until ctx is done.
func (f *shopFleet) start(ctx context.Context) error {
	if _, err := f.EDS(ctx); err != nil {
		return err
	}
	second, err := localfleet.FreeAddresses()
	if err != nil {
		return err
	}
	if _, err := f.StartEDSAt(second, "--join", f.Addresses.Gossip); err != nil {
		return err
	}
	for _, service := range services {
		for range service.perZone {
			if err := f.addEndpoints(ctx, service.name, "1", zones...); err != nil {
				return err
			}
		}
	}
	var clients []*localfleet.Client
	for _, zone := range zones {
		client, err := f.startEnvoy(ctx, zone)
		if err != nil {
			return err
		}
		clients = append(clients, client)
	}
	for _, service := range services {
		go sendRequests(ctx, clients, service.name, service.rate)
	}
	return nil
}

func (f *shopFleet) startEnvoy(ctx context.Context, zone string) (*localfleet.Client, error) {
	envoyAddrs, err := localfleet.FreeAddresses()
	if err != nil {
		return nil, err
	}
	options := f.Options
	options.Addresses.Listener, options.Addresses.Admin = envoyAddrs.Listener, envoyAddrs.Admin
	envoy := localfleet.NewFleet(options)
	f.envoys = append(f.envoys, envoy)
	process, err := envoy.StartDynamicEnvoy("delta-ads", "--node-id", "edge-"+zone, "--zone", zone)
	if err != nil {
		return nil, err
	}
	return localfleet.NewClient(envoyAddrs.Listener, true), process.Await(ctx, envoy.Admin.Ready)
}

// addEndpoints starts and registers one endpoint of a service in each of the zones.
func (f *shopFleet) addEndpoints(ctx context.Context, service, version string, zones ...string) error {
	for _, zone := range zones {
		server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		running, crash := context.WithCancel(ctx)
		e := &endpoint{zone: zone, address: server.Listener.Addr().String(), crash: func() { server.Close(); crash() }}
		f.endpoints[service] = append(f.endpoints[service], e)
		err := localfleet.Eventually(running, func(ctx context.Context) error {
			return f.register(ctx, service, version, e)
		})
		if err != nil {
			return fmt.Errorf("register %s of %s: %w", e.address, service, err)
		}
	}
	return nil
}

// register keeps an endpoint registered until ctx is done.
func (f *shopFleet) register(ctx context.Context, service, version string, e *endpoint) error {
	// The generous timeout keeps a busy machine from adding failures to the picture.
	body, err := json.Marshal(map[string]any{
		"health": "/healthz", "interval": "5s", "timeout": "4s", "zone": e.zone,
		"tags": map[string]string{"version": version},
	})
	if err != nil {
		return err
	}
	url := fmt.Sprintf("http://%s/register/%s/%s?hold=true", f.Addresses.HTTP, service, e.address)
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	var answer struct {
		Served        bool
		Cause, Detail string
	}
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || !answer.Served {
		return errors.Join(fmt.Errorf("not served: %s %s%s", response.Status, answer.Cause, answer.Detail), err,
			response.Body.Close())
	}
	go func() {
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body)
	}()
	return nil
}

// sendRequests sends one request at a time until ctx is done, at a rate that drifts around the average.
func sendRequests(ctx context.Context, envoys []*localfleet.Client, service string, average float64) {
	began, phase, period := time.Now(), 2*math.Pi*rand.Float64(), 200+400*rand.Float64()
	for i := 0; ; i++ {
		rate := average * (1 + 0.35*math.Sin(phase+2*math.Pi*time.Since(began).Seconds()/period))
		if backoff.Sleep(ctx, time.Duration((0.5+rand.Float64())/rate*float64(time.Second))) != nil {
			return
		}
		envoys[i%len(envoys)].WithHost(service).Get(ctx)
	}
}

// playEvents spreads the events of an ordinary day over the given duration, so that the console's charts have something
// to show. The last event is a problem.
func (f *shopFleet) playEvents(ctx context.Context, duration time.Duration) error {
	events := []struct {
		at float64 // When the event happens, as a fraction of the duration.
		do func(context.Context) error
	}{
		{0.3, f.scaleUpSearch},
		{0.55, f.startCanary},
		{0.75, f.drainShopEndpoint},
		{0.95, f.crashPaymentsZone},
	}
	began := time.Now()
	for _, event := range events {
		if err := backoff.Sleep(ctx, time.Duration(event.at*float64(duration))-time.Since(began)); err != nil {
			return err
		}
		if err := event.do(ctx); err != nil {
			return err
		}
	}
	return backoff.Sleep(ctx, duration-time.Since(began))
}

func (f *shopFleet) scaleUpSearch(ctx context.Context) error {
	return f.addEndpoints(ctx, "search", "1", zones...)
}

func (f *shopFleet) startCanary(ctx context.Context) error {
	if err := f.addEndpoints(ctx, "checkout", "2", zones...); err != nil {
		return err
	}
	_, err := f.API.Expect(ctx, http.StatusOK, http.MethodPut, "/edsservice/checkout/split?reason=canary",
		`{"tag":"version","shares":{"2":10},"rest":90}`)
	return err
}

func (f *shopFleet) drainShopEndpoint(ctx context.Context) error {
	_, err := f.API.Expect(ctx, http.StatusOK, http.MethodPatch, "/edsservice/shop/hosts/"+f.endpoints["shop"][1].address,
		`{"state":"drain","expires_in":"4h","reason":"disk errors"}`)
	return err
}

func (f *shopFleet) crashPaymentsZone(context.Context) error {
	for _, e := range f.endpoints["payments"] {
		if e.zone == zones[2] {
			e.crash()
		}
	}
	return nil
}
