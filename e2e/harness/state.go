package harness

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// AwaitListed waits until the API lists exactly these upstreams for the fleet's service.
func (h *Fleet) AwaitListed(us ...*localfleet.Upstream) {
	h.T.Helper()
	want := PortsOf(us)
	h.Eventually("hosts in the API", func(ctx context.Context) error {
		got, err := h.listedPorts(ctx)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("the API lists ports %v, want %v", got, want)
		}
		return err
	})
}

// listedPorts returns the ports that the API lists for the fleet's service, sorted.
func (h *Fleet) listedPorts(ctx context.Context) ([]int, error) {
	s, err := h.API.Service(ctx, h.Service)
	var ports []int
	for _, host := range s.Hosts {
		ports = append(ports, host.Port)
	}
	slices.Sort(ports)
	return ports, err
}

// PortsOf returns the ports of upstreams, sorted.
func PortsOf(us []*localfleet.Upstream) []int {
	var ports []int
	for _, u := range us {
		ports = append(ports, u.Port)
	}
	slices.Sort(ports)
	return ports
}

// AwaitServedCount waits until the EDS server has exactly n endpoints of a service in service. It lists a member
// earlier, before the first health check has passed.
func (h *Fleet) AwaitServedCount(service string, n int) {
	h.T.Helper()
	h.Eventually("the endpoints are in service", HasServedCount(h.API, service, n))
}

// HasServedCount returns a check that an EDS server has exactly n endpoints of a service in service.
func HasServedCount(api *localfleet.API, service string, n int) func(context.Context) error {
	return func(ctx context.Context) error {
		var s client.Service
		if err := api.Get(ctx, "/edsservice/"+service, &s); err != nil || s.Served == n {
			return err
		}
		return fmt.Errorf("%s has %d endpoints in service, want %d", service, s.Served, n)
	}
}

// HasServed returns a check that a service has exactly one endpoint, and whether that is in service.
func HasServed(api *localfleet.API, service string, served bool) func(context.Context) error {
	return func(ctx context.Context) error {
		s, err := api.Service(ctx, service)
		if err == nil && (len(s.Hosts) != 1 || s.Hosts[0].Served != served) {
			err = fmt.Errorf("the endpoints of %s are %+v, want one with served=%t", service, s.Hosts, served)
		}
		return err
	}
}

// Responds returns a check that the response to a GET request contains want.
func Responds(api *localfleet.API, path, want string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, body, err := api.Do(ctx, http.MethodGet, path, "")
		if err == nil && !strings.Contains(body, want) {
			err = fmt.Errorf("%s lacks %s: %s", path, want, body)
		}
		return err
	}
}

// AwaitAcked waits until the API shows how many clients have acknowledged the latest state of the host
// on a port.
func (h *Fleet) AwaitAcked(port int, want client.Acked) {
	h.T.Helper()
	h.Eventually("acknowledged", func(ctx context.Context) error {
		var host client.HostOverride
		if err := h.API.Get(ctx, "/edsservice/"+h.Service+"/hosts/"+localfleet.LoopbackAddr(port), &host); err != nil {
			return err
		}
		if host.Endpoint == nil || host.Endpoint.Acked != want {
			return fmt.Errorf("the host is %+v, want it acknowledged %+v", host.Endpoint, want)
		}
		return nil
	})
}

// AwaitReportedLoad waits until [Fleet.CheckReportedLoad] succeeds.
func (h *Fleet) AwaitReportedLoad(service string, fits func(s client.Service) bool) {
	h.T.Helper()
	h.Eventually("the requests that clients report", func(ctx context.Context) error {
		return h.CheckReportedLoad(ctx, service, fits)
	})
}

// CheckReportedLoad returns an error unless clients have reported load for a service, and fits accepts the service.
func (h *Fleet) CheckReportedLoad(ctx context.Context, service string, fits func(s client.Service) bool) error {
	var s client.Service
	if err := h.API.Get(ctx, "/edsservice/"+service, &s); err != nil {
		return err
	}
	if s.Load == nil || !fits(s) {
		return fmt.Errorf("load %+v of hosts %+v", s.Load, s.Hosts)
	}
	return nil
}

// AwaitDepartedMember waits until the EDS server lists a member of the gossip pool as dead or as having left.
func (h *Fleet) AwaitDepartedMember() {
	h.T.Helper()
	h.Eventually("gossip reports that a member is gone", func(ctx context.Context) error {
		var got struct{ Members []client.Member }
		if err := h.API.Get(ctx, "/members", &got); err != nil {
			return err
		}
		if !slices.ContainsFunc(got.Members, func(m client.Member) bool { return m.Liveness != "alive" }) {
			return fmt.Errorf("all %d members are alive", len(got.Members))
		}
		return nil
	})
}

// AwaitPeer waits until the EDS server behind api has polled the one that gossips at the given address. Until then, it
// neither lists that server nor tells anyone its addresses.
func (h *Fleet) AwaitPeer(api *localfleet.API, gossipAddr string) {
	h.T.Helper()
	h.Eventually("an EDS server has polled the one at "+gossipAddr, HasPolledPeer(api, gossipAddr))
}

// HasPolledPeer returns the check for which [Fleet.AwaitPeer] waits.
func HasPolledPeer(api *localfleet.API, gossipAddr string) func(context.Context) error {
	return func(ctx context.Context) error {
		var status client.Status
		if err := api.Get(ctx, "/status", &status); err != nil {
			return err
		}
		if !slices.ContainsFunc(status.Servers, func(p client.Peer) bool { return p.Address == gossipAddr && p.Reached }) {
			return fmt.Errorf("it knows %+v", status.Servers)
		}
		return nil
	}
}

// AwaitFinding waits until the EDS server's status has, or no longer has, a problem or note of the given kind and name.
func AwaitFinding(t *testing.T, api *localfleet.API, kind, name string, present bool) {
	t.Helper()
	Eventually(t, func(ctx context.Context) error {
		var status client.Status
		if err := api.Get(ctx, "/status", &status); err != nil {
			return err
		}
		all := slices.Concat(status.Problems, status.Notes)
		if slices.ContainsFunc(all, func(f client.Finding) bool { return f.Kind == kind && f.Name == name }) != present {
			return fmt.Errorf("want %s %s among the findings: %t, have %+v", kind, name, present, all)
		}
		return nil
	})
}

// Metric reads one of an EDS server's metrics. The name includes the labels.
func Metric(ctx context.Context, api *localfleet.API, name string) (float64, error) {
	body, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
	if err != nil {
		return 0, err
	}
	found := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(name) + ` (\S+)$`).FindStringSubmatch(body)
	if found == nil {
		return 0, fmt.Errorf("there is no metric %s", name)
	}
	return strconv.ParseFloat(found[1], 64)
}

// AwaitMetric waits until a metric has this value.
func (h *Fleet) AwaitMetric(metric string, want float64) {
	h.T.Helper()
	h.Eventually(metric, func(ctx context.Context) error {
		n, err := Metric(ctx, h.API, metric)
		if err == nil && n != want {
			err = fmt.Errorf("it is %v, want %v", n, want)
		}
		return err
	})
}
