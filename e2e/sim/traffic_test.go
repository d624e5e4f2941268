package sim

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

const (
	maxRequestGap = 400 * time.Millisecond // The longest time between two requests of one Envoy.
	// maxWorkTime exceeds the fixed 5 s for a request that rollcall cannot observe, so drains depend on load reports.
	maxWorkTime        = 8 * time.Second
	callTimeout        = maxWorkTime + 2*time.Second
	loadReconnectDelay = 5 * time.Second // Envoy does not back off for load reports.
)

// target is an endpoint as an Envoy sees it.
type target struct {
	service string
	addr    netip.AddrPort
}

func (t target) String() string { return fmt.Sprint(t.service, " ", t.addr) }

func (a *app) target() target { return target{a.service, a.addr} }

// call is a caller's request, on its way from an Envoy to an application.
type call struct {
	target
	envoy    *envoy
	sentAt   time.Time
	workTime time.Duration
}

// load counts an Envoy's requests to a target since its last report.
type load struct{ issued, succeeded, failed, active uint64 }

func (w *world) sendRequests(e *envoy) {
	for w.sleepUnlessDone(e.process.ctx, w.jitter.between(0, maxRequestGap)) {
		w.checkLogins(e)
		service := pick(w.jitter, services)
		endpoints := e.clusters[service].healthy()
		if len(endpoints) == 0 || w.areCallersIdle {
			continue
		}
		c := &call{
			target:   target{service, pick(w.jitter, endpoints)},
			envoy:    e,
			sentAt:   time.Now(),
			workTime: w.jitter.between(0, pick(w.jitter, []time.Duration{50 * time.Millisecond, maxWorkTime})),
		}
		w.spawn(func() { w.proxy(c) })
	}
}

// proxy sends a request over a connection of its own. The application looks the call up by the number in the path.
func (w *world) proxy(c *call) {
	e := c.envoy
	if e.load[c.target] == nil {
		e.load[c.target] = new(load)
	}
	counts := e.load[c.target]
	counts.issued++
	counts.active++
	w.lastCall++
	path := fmt.Sprint("/call/", w.lastCall)
	w.calls[path] = c
	defer delete(w.calls, path)
	var err error
	w.blocking(func() { err = get(e.process, c.addr, path) })
	counts.active--
	if err != nil {
		counts.failed++
		w.count("requests that failed")
		return
	}
	counts.succeeded++
	w.count("requests that succeeded")
}

func get(p *process, addr netip.AddrPort, path string) error {
	ctx, cancel := context.WithTimeout(p.ctx, callTimeout)
	defer cancel()
	conn, err := p.net.Dial(ctx, "tcp", addr.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	_, _ = fmt.Fprintf(conn, "GET %s HTTP/1.0\r\n\r\n", path) // If writing fails, reading does too.
	response, err := io.ReadAll(conn)
	if err == nil && !strings.HasPrefix(string(response), "HTTP/1.0 200") {
		return io.ErrUnexpectedEOF
	}
	return err
}

// appHandler passes every health check, and answers calls for any service, as a careless application would.
func (w *world) appHandler(a *app) http.HandlerFunc {
	return func(_ http.ResponseWriter, r *http.Request) {
		w.mu.Lock()
		defer w.mu.Unlock()
		c := w.calls[r.URL.Path]
		if c == nil || !a.isRunning() {
			return
		}
		w.requestHasArrived(c, a)
		a.requests[c] = true
		defer delete(a.requests, c)
		w.sleepUnlessDone(r.Context(), c.workTime)
	}
}

// use describes how Envoys use an application at one moment.
type use struct {
	routing  []*envoy // They may send it new requests.
	inFlight []*envoy // They wait for it to answer a request.
}

func (w *world) useOf(a *app) use {
	var u use
	u.routing = filter(w.envoys, func(e *envoy) bool { return e.routesTo(a.service, a.addr) })
	for c := range a.requests {
		if c.target == a.target() && c.envoy.isRunning() && c.isAwaited() {
			u.inFlight = append(u.inFlight, c.envoy)
		}
	}
	return u
}

func (c *call) isAwaited() bool { return time.Since(c.sentAt) < callTimeout }

// reportLoad uses the next server of the round robin, which need not be the one that the Envoy gets its endpoints from.
func (w *world) reportLoad(e *envoy) {
	for {
		w.withNextServer(e, func(conn xdsConn) { w.streamLoad(e, conn) })
		if !w.sleepUnlessDone(e.process.ctx, loadReconnectDelay) {
			return
		}
	}
}

func (w *world) streamLoad(e *envoy, conn xdsConn) {
	var stream loadstatsv3.LoadReportingService_StreamLoadStatsClient
	var err error
	w.blocking(func() { stream, err = loadstatsv3.NewLoadReportingServiceClient(conn).StreamLoadStats(conn.ctx) })
	if err != nil {
		return
	}
	_ = stream.Send(&loadstatsv3.LoadStatsRequest{Node: e.node()}) // If sending fails, receiving does too.
	stopReporting := func() {}
	for {
		var resp *loadstatsv3.LoadStatsResponse
		w.blocking(func() { resp, err = stream.Recv() })
		stopReporting()
		if err != nil {
			return
		}
		// Each response starts a new period.
		period, cancel := context.WithCancel(conn.ctx)
		stopReporting = cancel
		w.spawn(func() {
			for w.sleepUnlessDone(period, resp.GetLoadReportingInterval().AsDuration()) {
				_ = stream.Send(e.takeLoadReport())
			}
		})
	}
}

// takeLoadReport leaves out idle endpoints, and those that are no longer in the assignment, as Envoy does.
func (e *envoy) takeLoadReport() *loadstatsv3.LoadStatsRequest {
	report := new(loadstatsv3.LoadStatsRequest)
	for name, endpoints := range e.assigned {
		service := envoyconfig.ServiceOf(name)
		locality := new(endpointv3.UpstreamLocalityStats)
		for addr := range endpoints {
			counts := e.load[target{service, addr}]
			if counts == nil || *counts == (load{}) {
				continue
			}
			socket := &corev3.SocketAddress{
				Address:       addr.Addr().String(),
				PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(addr.Port())},
			}
			locality.UpstreamEndpointStats = append(locality.UpstreamEndpointStats, &endpointv3.UpstreamEndpointStats{
				Address:                 &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: socket}},
				TotalIssuedRequests:     counts.issued,
				TotalSuccessfulRequests: counts.succeeded,
				TotalErrorRequests:      counts.failed,
				TotalRequestsInProgress: counts.active,
			})
		}
		report.ClusterStats = append(report.ClusterStats, &endpointv3.ClusterStats{
			ClusterName:           name,
			UpstreamLocalityStats: []*endpointv3.UpstreamLocalityStats{locality},
		})
	}
	for _, counts := range e.load {
		*counts = load{active: counts.active}
	}
	return report
}
