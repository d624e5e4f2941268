package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// release is a version of an application, and how it behaves.
type release struct {
	version    string
	latency    time.Duration // The median.
	errorShare float64
}

func (r release) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	if request.URL.Path == "/healthz" {
		return
	}
	time.Sleep(time.Duration(float64(r.latency) * (0.65 + rand.ExpFloat64()/2)))
	if rand.Float64() < r.errorShare {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

type endpoint struct {
	service, zone, address string
	release                release
	crash                  func() // Closes the port and the registration request, as the kernel does after a crash.
}

// machineIn returns the name of a zone's only machine.
func machineIn(zone string) string { return fmt.Sprint("web-", slices.Index(zones, zone)+1) }

// addEndpoints starts and registers one endpoint of a service in each of the zones.
func (f *shopFleet) addEndpoints(ctx context.Context, service string, r release, zones ...string) error {
	for _, zone := range zones {
		server := httptest.NewServer(r)
		running, cancel := context.WithCancel(ctx)
		e := &endpoint{service: service, zone: zone, address: server.Listener.Addr().String(), release: r}
		e.crash = func() {
			server.Close()
			cancel()
		}
		f.endpoints[service] = append(f.endpoints[service], e)
		err := localfleet.Eventually(running, func(ctx context.Context) error { return f.register(ctx, e) })
		if err != nil {
			return fmt.Errorf("register %s of %s: %w", e.address, service, err)
		}
	}
	return nil
}

// stopEndpoint shuts an endpoint down without losing a request.
func (f *shopFleet) stopEndpoint(ctx context.Context, e *endpoint) error {
	path := fmt.Sprintf("/register/%s/%s?wait=acked&timeout=3s", e.service, e.address)
	if _, err := f.API.Expect(ctx, http.StatusOK, http.MethodDelete, path, ""); err != nil {
		return err
	}
	e.crash()
	f.endpoints[e.service] = slices.DeleteFunc(f.endpoints[e.service], func(other *endpoint) bool { return other == e })
	return nil
}

// register keeps an endpoint registered until ctx is done.
func (f *shopFleet) register(ctx context.Context, e *endpoint) error {
	// The generous timeout keeps a busy machine from adding failures to the picture.
	body, err := json.Marshal(map[string]any{
		"health": "/healthz", "interval": "5s", "timeout": "4s", "zone": e.zone, "routes": routes[e.service],
		"tags": map[string]string{"version": e.release.version, "machine": machineIn(e.zone)},
	})
	if err != nil {
		return err
	}
	url := fmt.Sprintf("http://%s/register/%s/%s?hold=true", f.Addresses.HTTP, e.service, e.address)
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
