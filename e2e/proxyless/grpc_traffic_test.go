package proxyless

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/grpcapps"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// givesACanaryItsShare is for gRPC programs what TestCanaryShareIsIndependentOfItsEndpointCount is for Envoy. The
// canary has 15 %: with 5 %, as many percent of its share would take more than three times the calls.
func givesACanaryItsShare(h *harness.Fleet, command []string) {
	h.AddEDS()
	var hosts, canary, all []string
	for i := range 5 {
		addr, version := grpcapps.StartBackend(h), "1"
		if i < 2 {
			canary, version = append(canary, addr), "2"
		}
		ip, port, _ := strings.Cut(addr, ":")
		all, hosts = append(all, addr), append(hosts, fmt.Sprintf(`{"ip_address":%q,"port":%s,"tags":{"version":%q}}`, ip, port, version))
	}
	h.Request(201, "POST", "/edsservice/payments", `{"hosts":[`+strings.Join(hosts, ",")+`]}`)
	client := grpcapps.StartCaller(h, grpcapps.CallerOptions(h, command))
	client.AwaitBackends(all...)
	share := func(what string, want int, of []string) {
		h.T.Helper()
		const calls, off = 2_400, 100 // The tolerance is 5.7 standard deviations.
		seen, got := client.Call(calls), 0
		for _, addr := range of {
			got += seen[addr]
		}
		if got < want*calls/100-off || got > want*calls/100+off {
			h.T.Errorf("%s: %d of %d calls, want %d %%: %v", what, got, calls, want, seen)
		}
	}
	h.Rollcall("split", "payments", "version=2:15%", "version=1:85%", "--wait")
	share("two of a version", 15, canary)
	h.Request(200, "PUT", "/edsservice/payments?wait=acked", `{"hosts":[`+strings.Join(hosts[1:], ",")+`]}`)
	share("one of a version", 15, canary)
	h.Request(200, "PUT", "/edsservice/payments?wait=acked", `{"hosts":[`+strings.Join(hosts[2:], ",")+`]}`)
	share("none of the small version", 100, all[2:])
	h.Rollcall("split", "payments", "version=2:85%", "version=1:15%", "--wait", "--yes")
	share("none of the large version", 15, all[2:]) // The other calls fail.
}

// usesItsZoneFirst is for gRPC programs what TestEnvoyUsesTheEndpointsOfItsZoneFirst is for Envoy.
func usesItsZoneFirst(h *harness.Fleet, command []string) {
	h.AddEDS("--near", "zone")
	near, alsoNear, beside, far := grpcapps.StartBackend(h), grpcapps.StartBackend(h), grpcapps.StartBackend(h), grpcapps.StartBackend(h)
	zones := map[string]string{near: "eu/a", alsoNear: "eu/a", beside: "eu/b", far: "us/a"}
	h.Request(201, "POST", "/edsservice/payments", harness.ZonedHosts(zones))
	client := grpcapps.StartCaller(h, grpcapps.CallerOptions(h, command, "--region", "eu", "--zone", "a"))
	client.AwaitBackends(near, alsoNear)
	for _, step := range []struct {
		leaves string
		left   []string
	}{{alsoNear, []string{near, beside}}, {near, []string{beside}}, {beside, []string{far}}} {
		delete(zones, step.leaves)
		h.Request(200, "PUT", "/edsservice/payments", harness.ZonedHosts(zones))
		client.AwaitBackends(step.left...)
	}
}

// endsAfterItsCalls has a program call two servers, of which the one with a call in flight stops.
func endsAfterItsCalls(h *harness.Fleet, built *callers.Programs, language string) {
	h.AddEDS()
	dir := h.T.TempDir()
	addr := localfleet.LoopbackAddr(harness.FreePort(h.T))
	_, port, _ := strings.Cut(addr, ":")
	p := h.StartRollcall(dir, "run", "--service", "payments", "--port", port, "--health", "tcp", "--drain-timeout", "1m",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", built.Backend, addr, filepath.Join(dir, "finish"))
	h.Eventually("the server is in service", func(ctx context.Context) error {
		s, err := h.API.Service(ctx, "payments")
		if err == nil && (len(s.Hosts) != 1 || !s.Hosts[0].Served) {
			err = fmt.Errorf("the endpoints are %+v", s.Hosts)
		}
		return err
	})
	c := grpcapps.StartCaller(h, grpcapps.CallerOptions(h, built.Callers[language]))
	c.Begin(10)
	harness.AwaitLog(h.T, p, "asked")

	// The other server is added only now, because it could otherwise answer all calls before the first is connected.
	other := grpcapps.StartBackend(h)
	ip, otherPort, _ := strings.Cut(other, ":")
	h.Request(201, "POST", "/edsservice/payments?wait=acked", fmt.Sprintf(`{"hosts":[{"ip_address":%q,"port":%s}]}`, ip, otherPort))
	must.NoError(h.T, p.Signal(syscall.SIGTERM))
	harness.AwaitLog(h.T, p, "draining")
	select {
	case <-p.Done():
		h.T.Error("the server ended during a call")
	case <-time.After(1500 * time.Millisecond): // it would have ended after half a second
	}
	must.NoError(h.T, os.WriteFile(filepath.Join(dir, "finish"), nil, 0o600))
	if seen := c.Results(); seen[addr]+seen[other] != 10 || seen[addr] == 0 {
		h.T.Errorf("calls during a stop: %v", seen)
	}
	_ = p.Wait(harness.Context(h.T)) // its code is the program's
	if !strings.Contains(p.Log(), "msg=drained") {
		h.T.Error("its drain did not end with its last call")
	}
}
