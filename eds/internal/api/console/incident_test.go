package console

import (
	"fmt"
	"testing"
)

func failingHost(ip string, perSecond float64) object {
	host := withField(hostWithRate(ip, perSecond), "state", "lying")
	host["condition"], host["failing"] = "failing", "100% of attempts fail"
	return withField(host, "cause", "all requests to it fail while its health check passes")
}

func TestPhoneShowsAFailingEndpointOnTheFirstScreen(t *testing.T) {
	t.Parallel()
	verdict := emptyFleet(t)["verdict"].(object)
	verdict["problems"] = []object{{
		"kind": "fails_requests", "service": "shop",
		"text": "shop: all requests from Envoy on edge to 10.100.100.107:80 fail even though its health check passes; " +
			"they either get 5xx responses or cannot connect",
	}}
	service := withField(shopService(failingHost("10.100.100.107", 1), hostWithRate("10.0.0.8", 9), drainedHost("10.0.0.9", "1")),
		"callers", object{"requests": 600, "server_errors": 60, "unanswered": 0, "median_ms": 8, "p95_ms": 24})
	c := openShop(t, "#/services/shop", object{"verdict": verdict, "edsservice/shop": service})
	c.resize(390)
	c.shows("they either get 5xx responses")
	c.shows("Availability 90%")
	c.until("document.querySelector('tr.held').getBoundingClientRect().bottom <= " +
		"document.querySelector('.side nav').getBoundingClientRect().top")
}

func TestPhoneFitsAnEndpointsStateOnTwoLines(t *testing.T) {
	t.Parallel()
	c := openShop(t, "#/services/shop", nil, failingHost("10.100.100.107", 1))
	c.resize(390)
	c.shows("share 100%")
	c.until("((cell) => cell.clientHeight < 3 * parseFloat(getComputedStyle(cell).lineHeight))(document.querySelector('td.state'))")
	c.until("((box) => box.scrollWidth <= box.clientWidth)(document.querySelector('.scroll'))")
}

func TestServiceWithMoreThan200EndpointsListsTheirOverridesInABanner(t *testing.T) {
	t.Parallel()
	var hosts []object
	for i := range 200 {
		hosts = append(hosts, shopHost(fmt.Sprint("10.0.1.", i), "1"))
	}
	hosts = append(hosts, withField(shopHost("10.0.2.7", "1"), "override", object{"load_balancing_weight": 3, "reason": "more cores"}))
	c := openShop(t, "#/services/shop", nil, hosts...)
	c.resize(390)
	c.shows("Overrides apply to 1 endpoint: 10.0.2.7:80 (weight 3: more cores)")

	c.set("edsservice/shop", shopService(hosts[1:]...))
	c.shows("Override: weight 3 (more cores)")
	c.until("!says(document.body).includes('Overrides apply')")
}

func TestEndpointShowsItsPenaltyOnlyWhileItIsPenalized(t *testing.T) {
	t.Parallel()
	const why = "why/shop/10.0.0.7:80"
	penalty := object{"rule": "balancing", "result": "most requests to it fail: it gets 10% of its weight", "weight_percent": 10}
	c := openShop(t, "#/services/shop", object{why: object{"rules": []object{penalty}}},
		failingHost("10.0.0.7", 2), hostWithRate("10.0.0.8", 20))
	for _, width := range []int64{1280, 390} {
		c.resize(width)
		c.shows("health check passes Penalty: 10% of its weight")
	}
	c.set(why, object{"rules": []object{}})
	c.until("!says(document.body).includes('Penalty')")
}

func TestActivityChartMarksNoMomentForAProblemWithAnUnknownBeginning(t *testing.T) {
	t.Parallel()
	answers := emptyFleet(t)
	answers["timeline"] = object{}
	answers["verdict"].(object)["problems"] = []object{
		{"kind": "fails_requests", "text": "most requests fail"}, {"kind": "stalled", "text": "requests hang"},
	}
	c := openFleet(t, answers, "#/activity")
	c.resize(390)
	c.awaitTexts(".swimlane-mark", "2 ongoing, start unknown")
	c.until("!document.querySelector('.swimlane .happening-icon')")
	c.until("((mark) => mark.offsetWidth === mark.parentNode.offsetWidth)(document.querySelector('.swimlane-mark'))")
}
