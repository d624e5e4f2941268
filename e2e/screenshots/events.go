package main

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// bootTime is how long a rebooted machine has no endpoints.
const bootTime = 40 * time.Second

// playEvents spreads the events of an ordinary day over the given duration, so that the console's charts have something
// to show. The last event is a problem.
func (f *shopFleet) playEvents(ctx context.Context, duration time.Duration) error {
	events := []struct {
		at float64 // When the event happens, as a fraction of the duration.
		do func(context.Context) error
	}{
		{0.08, f.deploy("catalog", release{version: "5.1.0", latency: 25 * time.Millisecond})},
		{0.16, f.rebootMachine},
		{0.3, f.scaleUpSearch},
		{0.45, f.startCanary},
		{0.58, f.deploy("shop", release{version: "2.4.0", latency: 280 * time.Millisecond, errorShare: 0.015})},
		{0.76, f.deploy("shop", release{version: "2.4.1", latency: 40 * time.Millisecond})},
		{0.87, f.drainShopEndpoint},
		{0.93, f.crashPaymentsZone},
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

// deploy returns an event that replaces the endpoints of a service one at a time.
func (f *shopFleet) deploy(service string, r release) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, old := range slices.Clone(f.endpoints[service]) {
			if err := f.addEndpoints(ctx, service, r, old.zone); err != nil {
				return err
			}
			if err := f.stopEndpoint(ctx, old); err != nil {
				return err
			}
		}
		return nil
	}
}

func (f *shopFleet) rebootMachine(ctx context.Context) error {
	var onMachine []*endpoint
	for _, service := range services {
		for _, e := range f.endpoints[service.name] {
			if e.zone == zones[1] {
				onMachine = append(onMachine, e)
			}
		}
	}
	for _, e := range onMachine {
		if err := f.stopEndpoint(ctx, e); err != nil {
			return err
		}
	}
	if err := backoff.Sleep(ctx, bootTime); err != nil {
		return err
	}
	for _, e := range onMachine {
		if err := f.addEndpoints(ctx, e.service, e.release, e.zone); err != nil {
			return err
		}
	}
	return nil
}

func (f *shopFleet) scaleUpSearch(ctx context.Context) error {
	return f.addEndpoints(ctx, "search", searchRelease, zones...)
}

func (f *shopFleet) startCanary(ctx context.Context) error {
	if err := f.addEndpoints(ctx, "checkout", release{version: "2", latency: 60 * time.Millisecond}, zones...); err != nil {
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
