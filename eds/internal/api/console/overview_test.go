package console

import (
	"fmt"
	"testing"
)

// A column heading may also wrap onto two lines at most.
func TestOverviewTableFitsWithoutTruncationAtCommonScreenWidths(t *testing.T) {
	t.Parallel()
	const (
		nothingIsCut     = "[...document.querySelectorAll('.scroll, th, td')].every((e) => e.scrollWidth <= e.clientWidth)"
		headingsAreShort = `[...document.querySelectorAll('th')].every((th) => {
			const text = new Range()
			text.selectNodeContents(th)
			return new Set([...text.getClientRects()].map((line) => line.top)).size <= 2
		})`
	)
	for _, names := range [][]string{nil, {"eu-west-1a", "eu-west-1b", "eu-west-1c"}} {
		zones := []object{}
		for _, name := range names {
			zones = append(zones, object{"zone": name, "served": 2, "of": 2})
		}
		overview := object{"at": ago(0), "every_s": 10, "services": []object{{
			"name": "checkout", "served": 6, "of": 7, "out": 1, "zones": zones, "bar": "uuuu", "done": []int{800, 900},
			"last_minute": callersGot(4800, 1200, 0, 120), "set": []string{"route api.staging.example.org/checkout", "drain 10.0.0.7:80"},
		}}}
		c := openShop(t, "", object{"overview": overview})
		c.shows("route api.staging.example.org/checkout")
		for _, width := range []int64{390, 1100, 1200, 1280, 1366, 1440, 1536, 1700, 1920} {
			c.resize(width)
			c.until(fmt.Sprintf("innerWidth === %d && %s && %s", width, nothingIsCut, headingsAreShort))
		}
	}
}

func TestHeadlineIsNotGreenWhileCallersWaitOrNoEnvoyIsConnected(t *testing.T) {
	t.Parallel()
	overviewWith := func(callers object) object {
		return object{"at": ago(0), "every_s": 10, "last_minute": callers, "services": []object{
			{"name": "shop", "served": 1, "of": 1, "zones": []object{}, "bar": "uuuu", "last_minute": callers},
		}}
	}
	well := withField(read(t, "incident.json")["verdict"].(object), "problems", []any{})
	c := openShop(t, "", object{"verdict": well, "overview": overviewWith(callersGot(600, 0, 300, 120))})
	c.shows("No problems, but some requests get no answer")
	c.set("overview", overviewWith(callersGot(600, 0, 0, 120)))
	c.shows("✓ All is well")
	c.set("verdict", withField(well, "clients", withField(well["clients"].(object), "connected", 0)))
	c.shows("No problems, but no Envoy is connected")
}

func TestRateOfAttemptsIsLeftOutDuringAGap(t *testing.T) {
	t.Parallel()
	overview := object{"at": ago(0), "every_s": 10, "services": []object{
		{"name": "shop", "served": 1, "of": 1, "zones": []object{}, "bar": "uuuu", "done": []int{80, 610}, "per_s": 61, "failed": 0},
	}}
	c := openShop(t, "", object{"overview": overview})
	c.until("says(document.querySelector('tbody tr')).includes('1 of 1 61 0%')")
	c.set("overview", withField(overview, "gaps", []int{1}))
	c.until("says(document.querySelector('tbody tr')).includes('1 of 1 – 0%')")
}
