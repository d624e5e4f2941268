package outlier

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// handler returns how a request that arrives at the given second ends, and after how long.
type handler func(second float64, random *rand.Rand) (fails bool, takes float64)

// callerPatience is how long a caller waits. Envoy counts an abandoned request as neither finished nor failed.
const callerPatience = 5

func failsWith(chance float64) handler {
	return func(_ float64, random *rand.Rand) (bool, float64) { return random.Float64() < chance, 0.01 }
}

func hangs(float64, *rand.Rand) (bool, float64) { return false, math.Inf(1) }

func until(end float64, before, after handler) handler {
	return func(second float64, random *rand.Rand) (bool, float64) {
		if second < end {
			return before(second, random)
		}
		return after(second, random)
	}
}

// breakerModel plays requests that arrive as a Poisson process. They follow the endpoints' weights, which sends an endpoint
// that hangs more of them than least request does.
type breakerModel struct {
	*trafficModel
	handlers  []handler
	perSecond float64
	second    float64
	open      []openRequest
	lost      int
	restedFor int // The seconds in which any endpoint was resting.
}

type openRequest struct {
	endpoint           int
	endsAt             float64
	fails, isAbandoned bool
}

func newBreakerModel(seed uint64, perSecond float64, handlers ...handler) *breakerModel {
	m := &breakerModel{trafficModel: newTrafficModel(len(handlers), 1), handlers: handlers, perSecond: perSecond}
	m.random = rand.New(rand.NewPCG(seed, 1))
	return m
}

func (m *breakerModel) rest(i int) registry.Rest {
	return m.Rests()["web"][m.service.Endpoints[i].Key()]
}

func (m *breakerModel) isResting(i int) bool { return m.rest(i).Cause != "" && !m.rest(i).IsOnTrial }

func (m *breakerModel) pick() int {
	for {
		i := m.random.IntN(len(m.handlers))
		hasLowWeight := m.isPenalized(i) || m.rest(i).Cause == registry.RequestsFail
		if !m.isResting(i) && (!hasLowWeight || m.random.IntN(10) == 0) {
			return i
		}
	}
}

func (m *breakerModel) play(seconds int) {
	for range seconds {
		counts := make([]loadstats.TargetCount, len(m.handlers))
		end := m.second + 1
		for at := m.second + m.random.ExpFloat64()/m.perSecond; at < end; at += m.random.ExpFloat64() / m.perSecond {
			i := m.pick()
			fails, takes := m.handlers[i](at, m.random)
			r := openRequest{endpoint: i, endsAt: at + takes, fails: fails}
			if math.IsInf(takes, 1) {
				r.endsAt, r.isAbandoned = at+callerPatience, true
			}
			if r.fails || r.isAbandoned {
				m.lost++
			}
			m.open = append(m.open, r)
			m.received[i]++
			counts[i].Issued++
		}
		m.open = slices.DeleteFunc(m.open, func(r openRequest) bool {
			switch n := &counts[r.endpoint]; {
			case r.endsAt >= end:
				n.Active++
			case r.fails:
				n.Done++
				n.Failed++
			case !r.isAbandoned:
				n.Done++
			}
			return r.endsAt < end
		})
		for i := range counts {
			counts[i].Addr = m.service.Endpoints[i].Addr
		}
		m.second = end
		m.now = m.now.Add(time.Second)
		m.updateCorrections(m.now) // It runs before the report arrives, which is the slower order.
		counts = slices.DeleteFunc(counts, func(n loadstats.TargetCount) bool { return n.Count == loadstats.Count{} })
		m.clients[0].Report([]loadstats.ServiceReport{{Name: "web", Targets: counts}}, m.now)
		if len(m.Rests()) > 0 {
			m.restedFor++
		}
	}
}

func TestBrokenEndpointRestsUntilItRecovers(t *testing.T) {
	for name, c := range map[string]struct {
		broken handler
		cause  registry.RestCause
	}{
		"it fails": {failsWith(1), registry.RequestsFail},
		"it hangs": {hangs, registry.RequestsHang},
	} {
		t.Run(name, func(t *testing.T) {
			healthy := failsWith(0)
			m := newBreakerModel(1, 10, until(20, healthy, until(620, c.broken, healthy)), healthy)
			m.play(620)
			if rest := m.rest(0); rest.Cause != c.cause || !rest.IsRepeated || m.rest(1).Cause != "" {
				t.Errorf("the rests are %v", m.Rests())
			}
			if m.lost > 150 {
				t.Errorf("%d of about 6,000 requests were lost", m.lost)
			}
			if m.play(int(maxRest.Seconds()) + 10); len(m.Rests()) > 0 {
				t.Errorf("after the recovery, the rests are %v", m.Rests())
			}
		})
	}
}

func TestTrialWithoutRequestsEndsByItself(t *testing.T) {
	m := newBreakerModel(1, 10, failsWith(1), failsWith(0))
	if m.play(60); m.rest(0).Cause == "" {
		t.Fatal("the failing endpoint does not rest")
	}
	m.perSecond = 1e-9
	if m.play(int((maxRest + maxTrial).Seconds())); len(m.Rests()) > 0 {
		t.Errorf("in an idle service, the rests are %v", m.Rests())
	}
}

func TestPenalizedEndpointWithoutRecentRequestsDoesNotRest(t *testing.T) {
	m := newTrafficModel(2, 1)
	key := m.service.Endpoints[0].Key()
	penalties := map[probe.Key]penalty{key: {until: m.now.Add(time.Minute)}}
	if b := nextBreakers(countedService{Service: *m.service}, nil, penalties, m.now)[key]; b.hasTripped() {
		t.Errorf("the breaker is %+v, want no rest", b)
	}
}

func TestHealthyServiceRestsNoEndpoint(t *testing.T) {
	longPoll := func(_ float64, random *rand.Rand) (bool, float64) { return false, 20 + 10*random.Float64() }
	someStreams := func(_ float64, random *rand.Rand) (bool, float64) {
		if random.IntN(10) == 0 {
			return false, 300
		}
		return false, 0.01
	}
	for name, h := range map[string]handler{
		"long polls":          longPoll,
		"some streams":        someStreams,
		"a broken URL":        failsWith(0.3),
		"only a broken URL":   failsWith(1),
		"a shared outage":     until(60, failsWith(0), until(120, hangs, failsWith(0))),
		"a shared bad minute": until(60, failsWith(0), until(120, failsWith(1), failsWith(0))),
	} {
		for _, perSecond := range []float64{0.5, 20} {
			m := newBreakerModel(2, perSecond, h, h, h)
			// A wrong rest fails no request, so a rare one is tolerable.
			if m.play(3600); m.restedFor > 36 {
				t.Errorf("%s at %v a second: an endpoint rested for %d s of an hour", name, perSecond, m.restedFor)
			}
		}
	}
}

func TestShortTroubleAtTheOtherEndpointDoesNotShortenARest(t *testing.T) {
	good := failsWith(0)
	m := newBreakerModel(5, 20, until(5, good, hangs), until(100, good, until(110, failsWith(1), good)))
	m.play(99)
	before := m.breakers["web"][m.service.Endpoints[0].Key()].length
	m.play(26)
	if after := m.breakers["web"][m.service.Endpoints[0].Key()].length; before < 4*minRest || after < before {
		t.Errorf("the rest lasted %v before the trouble, and %v after it", before, after)
	}
}

func TestTwoStreamsRestNoEndpoint(t *testing.T) {
	m := newBreakerModel(6, 1, failsWith(0), failsWith(0))
	for second := range 60 {
		streams := loadstats.Count{Active: 2}
		if second == 1 {
			streams.Issued = 2
		}
		m.now = m.now.Add(time.Second)
		m.clients[0].Report([]loadstats.ServiceReport{{Name: "web", Targets: []loadstats.TargetCount{
			{Addr: m.service.Endpoints[0].Addr, Count: streams},
			{Addr: m.service.Endpoints[1].Addr, Issued: 1, Done: 1},
		}}}, m.now)
		if m.updateCorrections(m.now); len(m.Rests()) > 0 {
			t.Fatalf("after %d s, the rests are %v", second, m.Rests())
		}
	}
}

func TestAtMostHalfOfAServiceRests(t *testing.T) {
	for _, c := range []struct {
		handlers []handler
		want     int
	}{{[]handler{hangs}, 0}, {[]handler{hangs, hangs, hangs, failsWith(0)}, 2}} {
		m := newBreakerModel(3, 50, c.handlers...)
		most := 0
		for range 120 {
			m.play(1)
			most = max(most, len(m.Rests()["web"]))
		}
		if most != c.want {
			t.Errorf("up to %d of %d endpoints rested, want %d", most, len(c.handlers), c.want)
		}
	}
}

func TestEndpointDoesNotRestUnderAHashingPolicy(t *testing.T) {
	m := newBreakerModel(4, 20, hangs, failsWith(0))
	m.service.Policy = override.PolicyMaglev
	if m.play(60); m.restedFor > 0 {
		t.Errorf("an endpoint rested for %d s", m.restedFor)
	}
}
