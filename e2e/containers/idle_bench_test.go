//go:build standalone

package containers

import (
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	idleSites      = 10 // Each has its own service, container and certificate.
	idleSamples    = 2
	idleSampleTime = 75 * time.Second
)

// This is the benchmark of `make bench BENCH=idle`. It is written as a test because Docker's fixtures need one. Its build
// tag keeps it out of the test targets.
func TestBenchIdleMachine(t *testing.T) {
	harness.Alone(t)
	processes := processesOf(t, startIdleMachine(t))
	for sample := range idleSamples {
		before, began := cpuTimes(t, processes), time.Now()
		time.Sleep(idleSampleTime)
		after, elapsed := cpuTimes(t, processes), time.Since(began)
		var parts []string
		total := 0.0
		for _, name := range slices.Sorted(maps.Keys(after)) {
			percent := 100 * float64(after[name]-before[name]) / float64(elapsed)
			parts = append(parts, fmt.Sprintf("%s %.2f%%", name, percent))
			total += percent
		}
		t.Logf("sample %d: %.2f%% of a core (%s)", sample+1, total, strings.Join(parts, ", "))
	}
	logMemory(t, processes)
}

// startIdleMachine starts a machine that serves HTTPS for idleSites sites, and returns rollcall's commands by name. Each
// site has had a caller, so that Envoy has statistics to report, and the EDS server is checking it on port 443.
func startIdleMachine(t *testing.T) map[string]*localfleet.Process {
	const machine, publicIP = pebble.FirstServer, "203.0.113.5"
	var hosts []string
	for i := range idleSites {
		hosts = append(hosts, fmt.Sprintf("site%d.example.org", i))
	}
	network := pebble.NewWithDNS(t, func(name string) []string {
		if slices.Contains(hosts, name) {
			return []string{publicIP}
		}
		return nil
	})
	harness.GoBuild(t, "e2e/testdata/release", network.Home)
	docker := engines.StartDocker(network.Machines, machine)
	docker.Sh(`ip address add ` + publicIP + `/32 dev lo
echo nameserver ` + pebble.CAHost + ` >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
mkdir ` + network.Dir + `/sites
tar -c release | docker import -c "ENTRYPOINT [\"/release\", \"1\"]" - my/shop`)

	ca := must.Get(certs.NewCA("bench", 0))(t)
	for i, host := range hosts {
		chain, key, err := ca.Issue(certs.Leaf{Hosts: []string{host}})
		must.NoError(t, err)
		network.WriteFile("sites/"+host+".crt", chain)
		network.WriteFile("sites/"+host+".key", key)
		docker.Sh(fmt.Sprintf("docker run -d -p 127.0.0.1::8080 --label rollcall.service=site%d "+
			"--label rollcall.route=%s --label rollcall.health=/healthz my/shop", i, host))
	}
	commands := map[string]*localfleet.Process{
		"eds":   docker.Start("rollcall eds"),
		"agent": docker.Start("rollcall agent"),
		"envoy run": docker.Start("rollcall envoy run --dynamic --listen :443 --reload-socket /run/reload --tls-dir " +
			network.Dir + "/sites"),
	}

	roots := x509.NewCertPool()
	roots.AddCert(ca.Certificate())
	api := network.API(machine)
	for _, host := range hosts {
		caller := testfleet.NewSecureClient(host, false, roots, network.DialEnvoy(machine))
		network.Eventually(func(ctx context.Context) error { return caller.Get(ctx).Failure() })
		caller.Close()
	}
	network.Eventually(func(ctx context.Context) error { return hasCallersOfAllSites(ctx, api) })
	network.Eventually(func(ctx context.Context) error { return watchesAllSites(ctx, api) })
	return commands
}

func hasCallersOfAllSites(ctx context.Context, api *localfleet.API) error {
	var services map[string]client.Service
	err := api.Get(ctx, "/edsservice", &services)
	maps.DeleteFunc(services, func(_ string, s client.Service) bool { return s.Callers == nil })
	if err == nil && len(services) != idleSites {
		err = fmt.Errorf("only %d services have figures", len(services))
	}
	return err
}

func watchesAllSites(ctx context.Context, api *localfleet.API) error {
	var list struct {
		Sites []client.Site `json:"sites"`
	}
	err := api.Get(ctx, "/sites", &list)
	isNotUp := func(s client.Site) bool { return s.State != client.SiteUp }
	if err == nil && (len(list.Sites) != idleSites || slices.ContainsFunc(list.Sites, isNotUp)) {
		err = fmt.Errorf("the sites are %+v", list.Sites)
	}
	return err
}

// processesOf returns the IDs of each command and its descendants, except that Envoy has its own entry.
func processesOf(t *testing.T, commands map[string]*localfleet.Process) map[string][]int {
	processes := make(map[string][]int)
	var add func(name string, pid int)
	add = func(name string, pid int) {
		if string(harness.ReadFile(t, fmt.Sprintf("/proc/%d/comm", pid))) == "envoy\n" {
			name = "Envoy"
		}
		processes[name] = append(processes[name], pid)
		for _, list := range must.Get(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)))(t) {
			for child := range strings.FieldsSeq(string(harness.ReadFile(t, list))) {
				add(name, must.Get(strconv.Atoi(child))(t))
			}
		}
	}
	for name, command := range commands {
		add(name, command.PID())
	}
	if len(processes["Envoy"]) == 0 {
		t.Fatal("Envoy is not among the measured processes")
	}
	return processes
}

func cpuTimes(t *testing.T, processes map[string][]int) map[string]time.Duration {
	times := make(map[string]time.Duration)
	for name, pids := range processes {
		for _, pid := range pids {
			times[name] += must.Get(scenarios.CPUTimeOfPID(pid))(t)
		}
	}
	return times
}

// logMemory logs the resident memory, which counts the pages that processes share once for each of them.
func logMemory(t *testing.T, processes map[string][]int) {
	var parts []string
	totalKB := 0
	for _, name := range slices.Sorted(maps.Keys(processes)) {
		kb := 0
		for _, pid := range processes[name] {
			kb += harness.ResidentKB(t, pid)
		}
		parts = append(parts, fmt.Sprintf("%s %d MB", name, kb/1000))
		totalKB += kb
	}
	t.Logf("resident memory: %d MB (%s)", totalKB/1000, strings.Join(parts, ", "))
}
