package balancing

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// The dimensions of a shareCase.
const (
	dimPolicy = iota
	dimNear
	dimEndpointPlaces
	dimWeights
	dimWebSockets
	dimEnvoyMode
	dimEnvoyPlace
	numDimensions
)

// shareCase has one value for each dimension.
type shareCase [numDimensions]string

var (
	shareDimensions = [numDimensions][]string{
		dimPolicy:         {"adaptive", "full_scan", "round_robin", "least_request", "random", "ring_hash", "maglev"},
		dimNear:           {"off", "zone", "region"},
		dimEndpointPlaces: {"all-located", "some-located", "none-located"},
		dimWeights:        {"equal", "unequal", "split"},
		dimWebSockets:     {"no-websockets", "brief-websockets", "lasting-websockets"},
		dimEnvoyMode:      {"dynamic", "service"},
		dimEnvoyPlace:     {"located", "unlocated"},
	}

	// Every service has the same six endpoints. With the zone preference, eu/a keeps all, 80% or half of its requests.
	endpointPlaces = map[string][numShareEndpoints]place{
		"all-located":  {{"eu", "a"}, {"eu", "a"}, {"eu", "b"}, {"eu", "b"}, {"us", "a"}, {"us", "a"}},
		"some-located": {{"eu", "a"}, {}, {"eu", "b"}, {"eu", "b"}, {}, {}},
		"none-located": {},
	}
	endpointWeights = map[string][numShareEndpoints]float64{
		"equal":   {1, 1, 1, 1, 1, 1},
		"unequal": {1, 1, 4, 4, 2, 3},
		"split":   {4, 1, 4, 1, 4, 1}, // These result from shareSplit. Every second endpoint has version 2.
	}
	envoyPlaces = map[string]place{"located": {"eu", "a"}, "unlocated": {}}
)

const (
	numShareEndpoints = 6
	shareSplit        = `{"tag":"version","shares":{"1":80,"2":20}}`

	requestsPerCase = 400
	// Envoy would eject an endpoint after three closes in a row, and this many reach that on some endpoint.
	webSocketsPerCase = 3 * numShareEndpoints
	lastingWebSocket  = 4 * time.Second
)

func TestEndpointsGetTheDocumentedSharesInEveryCombination(t *testing.T) {
	harness.Parallel(t)
	assertDocumentedShares(t, harness.EnvoyPath, envoy.DeltaADS)
}

// assertDocumentedShares runs one Envoy for each mode and place. Each case is a service of its own.
func assertDocumentedShares(t *testing.T, envoyBinary string, api envoy.API) {
	cases := coverEveryTriple(allShareCases())
	for _, mode := range shareDimensions[dimEnvoyMode] {
		for _, envoyPlace := range shareDimensions[dimEnvoyPlace] {
			t.Run(mode+" "+envoyPlace, func(t *testing.T) {
				harness.Parallel(t)
				h := harness.New(t)
				h.Options.Envoy = envoyBinary
				runShareCases(h, api, slices.DeleteFunc(slices.Clone(cases), func(c shareCase) bool {
					return c[dimEnvoyMode] != mode || c[dimEnvoyPlace] != envoyPlace
				}))
			})
		}
	}
}

// allShareCases returns every combination, except full_scan with WebSockets, which the manual warns against.
func allShareCases() []shareCase {
	cases := []shareCase{{}}
	for dim, values := range shareDimensions {
		var extended []shareCase
		for _, c := range cases {
			for _, value := range values {
				c[dim] = value
				extended = append(extended, c)
			}
		}
		cases = extended
	}
	return slices.DeleteFunc(cases, func(c shareCase) bool {
		return c[dimPolicy] == "full_scan" && c[dimWebSockets] != "no-websockets"
	})
}

// coverEveryTriple greedily selects cases until any three values that occur together in some case also do in a selected
// one. That covers every pair several times.
func coverEveryTriple(cases []shareCase) (selected []shareCase) {
	ids := make(map[shareCase]int) // A triple is a case with three values. The others are empty.
	triplesOf := make([][]int, len(cases))
	for i, c := range cases {
		for x := range numDimensions {
			for y := range x {
				for z := range y {
					var triple shareCase
					triple[x], triple[y], triple[z] = c[x], c[y], c[z]
					if _, known := ids[triple]; !known {
						ids[triple] = len(ids)
					}
					triplesOf[i] = append(triplesOf[i], ids[triple])
				}
			}
		}
	}
	covered := make([]bool, len(ids))
	for {
		best, bestGain := 0, 0
		for i, triples := range triplesOf {
			gain := 0
			for _, id := range triples {
				if !covered[id] {
					gain++
				}
			}
			if gain > bestGain {
				best, bestGain = i, gain
			}
		}
		if bestGain == 0 {
			return selected
		}
		selected = append(selected, cases[best])
		for _, id := range triplesOf[best] {
			covered[id] = true
		}
	}
}

func (c shareCase) service() string {
	return strings.ReplaceAll(strings.Join(c[:dimEnvoyMode], "-"), "_", "-")
}

// runShareCases runs cases that all have the same kind of Envoy.
func runShareCases(h *harness.Fleet, api envoy.API, cases []shareCase) {
	h.AddEDS()
	var addrs []netip.AddrPort
	for i := range numShareEndpoints {
		addrs = append(addrs, startNumberedEndpoint(h.T, i))
	}
	for _, c := range cases {
		createShareService(h, c, addrs)
	}
	startShareEnvoy(h, api, cases)

	sockets := openWebSockets(h, cases, "lasting-websockets")
	time.Sleep(lastingWebSocket)
	sockets = append(sockets, openWebSockets(h, cases, "brief-websockets")...)
	for _, ws := range sockets {
		must.NoError(h.T, ws.SetDeadline(time.Now().Add(harness.Timeout)))
		must.Get(io.WriteString(ws, "x"))(h.T)
	}
	for _, ws := range sockets {
		must.Get(io.Copy(io.Discard, ws.Reader))(h.T) // This returns when Envoy has seen the endpoint close the connection.
	}

	began := time.Now()
	var running sync.WaitGroup
	for _, c := range cases {
		running.Go(func() {
			counts, err := countAnswers(h, c.service())
			if err == nil {
				err = c.checkCounts(counts)
			}
			if err != nil {
				h.T.Errorf("%s: %v", c.service(), err)
			}
		})
	}
	running.Wait()
	h.T.Logf("the requests of %d cases took %s", len(cases), time.Since(began))
}

// startNumberedEndpoint starts a server that responds with its number. On a WebSocket it echoes one byte, and closes the
// connection after the second, as a server does after the Close frames.
func startNumberedEndpoint(t *testing.T, number int) netip.AddrPort {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			fmt.Fprint(w, number)
			return
		}
		conn, rw, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
		io.CopyN(conn, rw, 2)
	}))
	t.Cleanup(server.Close)
	return netip.MustParseAddrPort(server.Listener.Addr().String())
}

func createShareService(h *harness.Fleet, c shareCase, addrs []netip.AddrPort) {
	settings := fmt.Sprintf(`"lb_policy":%q,"near":%q`, c[dimPolicy], c[dimNear])
	weights := endpointWeights[c[dimWeights]]
	if c[dimWeights] == "split" {
		weights = endpointWeights["equal"]
	}
	var hosts []string
	for i, p := range endpointPlaces[c[dimEndpointPlaces]] {
		tags := fmt.Sprintf(`"version":"%d","load_balancing_weight":%v`, 1+i%2, weights[i])
		if p != (place{}) {
			tags += fmt.Sprintf(`,"region":%q,"az":%q`, p.region, p.zone)
		}
		hosts = append(hosts, fmt.Sprintf(`{"ip_address":%q,"port":%d,"tags":{%s}}`, addrs[i].Addr(), addrs[i].Port(), tags))
	}
	path := "/edsservice/" + c.service()
	h.Request(http.StatusCreated, http.MethodPost, path+"?wait=acked", `{"hosts":[`+strings.Join(hosts, ",")+`]}`)
	h.Request(http.StatusOK, http.MethodPatch, path+"?wait=acked", "{"+settings+"}")
	if c[dimWeights] == "split" {
		h.Request(http.StatusOK, http.MethodPut, path+"/split?wait=acked", shareSplit)
	}
}

func startShareEnvoy(h *harness.Fleet, api envoy.API, cases []shareCase) {
	var args []string
	if p := envoyPlaces[cases[0][dimEnvoyPlace]]; p != (place{}) {
		args = []string{"--region", p.region, "--zone", p.zone}
	}
	if cases[0][dimEnvoyMode] == "dynamic" {
		h.AddDynamicEnvoy(api, args...)
	} else {
		for _, c := range cases {
			args = append(args, "--service", c.service())
		}
		h.AddEnvoy(api, args...)
	}
	for _, c := range cases {
		h.Eventually(c.service()+" answers", func(ctx context.Context) error {
			if a := h.Client.WithHost(c.service()).Get(ctx); a.Status != http.StatusOK {
				return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
			}
			return nil
		})
	}
}

// openWebSockets opens WebSockets to the services of the cases that have the given kind.
func openWebSockets(h *harness.Fleet, cases []shareCase, kind string) (sockets []harness.WebSocket) {
	for _, c := range cases {
		if c[dimWebSockets] != kind {
			continue
		}
		for range webSocketsPerCase {
			sockets = append(sockets, h.OpenWebSocket(c.service()))
		}
	}
	return sockets
}

// countAnswers sends one request after another, so that no endpoint is busy, and counts the answers of each endpoint.
func countAnswers(h *harness.Fleet, service string) (counts [numShareEndpoints]int, err error) {
	caller := testfleet.NewClient(h.Addresses.Listener, true).WithHost(service).WithTimeout(harness.Timeout)
	defer caller.Close()
	for range requestsPerCase {
		a := caller.Get(h.T.Context())
		number, err := strconv.Atoi(a.Body)
		if a.Status != http.StatusOK || err != nil {
			return counts, fmt.Errorf("a request failed with status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		counts[number]++
	}
	return counts, nil
}

// checkCounts compares the endpoints' answers with what the manual promises.
//
//	Policy that Envoy uses                Promise
//	ring_hash, maglev                     One caller always gets the same endpoint.
//	random with weights and near          None, because weights apply between zones but not within them.
//	random otherwise                      The shares that equal weights would give.
//	any other, and always with --service  The shares that the weights give.
func (c shareCase) checkCounts(counts [numShareEndpoints]int) error {
	policy := c[dimPolicy]
	if c[dimEnvoyMode] == "service" {
		policy = "round_robin"
	}
	weights := endpointWeights[c[dimWeights]]
	switch {
	case policy == "ring_hash" || policy == "maglev":
		if !slices.Contains(counts[:], requestsPerCase) {
			return fmt.Errorf("the endpoints got %v requests, want all at one endpoint", counts)
		}
		return nil
	case policy == "random" && c[dimWeights] != "equal" && c[dimNear] != "off":
		return nil
	case policy == "random":
		weights = endpointWeights["equal"]
	}
	var endpoints []placedEndpoint
	for i, p := range endpointPlaces[c[dimEndpointPlaces]] {
		endpoints = append(endpoints, placedEndpoint{p, weights[i]})
	}
	shares := documentedShares(endpoints, c[dimNear], envoyPlaces[c[dimEnvoyPlace]])
	for i, share := range shares {
		if !isPlausibleCount(counts[i], share) {
			return fmt.Errorf("the endpoints got %v of %d requests, want the shares %.2f", counts, requestsPerCase, shares)
		}
	}
	return nil
}

// isPlausibleCount reports whether an endpoint with the given share can get count of a case's requests by random choice.
// It allows 5.5 standard deviations, which a correct Envoy exceeds in fewer than one of 10,000 runs of the whole table.
func isPlausibleCount(count int, share float64) bool {
	if count == 0 {
		return share == 0
	}
	deviation := math.Sqrt(requestsPerCase * share * (1 - share))
	return math.Abs(float64(count)-requestsPerCase*share) <= 5.5*deviation
}
