package console

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// overviewAtAge returns the overview of a fleet that started so long ago. Like an EDS server, it pads the time before that.
func overviewAtAge(age time.Duration) object {
	done := make([]int, 360)
	for i := range int(age / (10 * time.Second)) {
		done[len(done)-1-i] = 100
	}
	letters := min(int(age/(30*time.Second)), 60)
	bar := strings.Repeat("-", 60-letters) + strings.Repeat("u", letters)
	return object{"at": ago(0), "every_s": 10, "services": []object{{"name": "shop", "zones": []object{}, "done": done, "bar": bar}}}
}

// awaitFilled waits until a shape covers about this percentage of its chart's width.
func (c *canned) awaitFilled(shape string, percent int) {
	c.t.Helper()
	c.until(fmt.Sprintf("((shape) => shape && Math.abs(100 * shape.getBBox().width / shape.ownerSVGElement.viewBox.baseVal.width - %d) < 5)"+
		"(document.querySelector(%q))", percent, shape))
}

func TestServiceChartsFitTheTimeAxisToTheDataWithAFiveMinuteMinimum(t *testing.T) {
	t.Parallel()
	c := openShop(t, "#/services/shop", nil, shopHost("10.0.0.7", "1"))
	for _, test := range []struct {
		age    time.Duration
		title  string
		filled int
	}{
		{time.Minute, "Last 5 minutes", 20},
		{5 * time.Minute, "Last 5 minutes", 100},
		{17 * time.Minute, "Last 17 minutes", 100},
		{time.Hour, "Last hour", 100},
	} {
		c.set("overview", overviewAtAge(test.age))
		c.shows(test.title)
		c.awaitFilled(".trace-area", test.filled)
		c.until("document.querySelectorAll('.clock-axis span').length >= 3")
	}
}

func TestChartTooltipShowsTheValueUnderThePointerOnAShortTimeAxis(t *testing.T) {
	t.Parallel()
	c := openShop(t, "#/services/shop", object{"overview": overviewAtAge(time.Minute)}, shopHost("10.0.0.7", "1"))
	c.untilTooltip("new PointerEvent('pointermove', { clientX: x(0.795) })", "Requests no data")
	c.untilTooltip("new PointerEvent('pointermove', { clientX: x(0.805) })", "Requests 10/s")
}

func TestOverviewChartsFitTheTimeAxisToTheData(t *testing.T) {
	t.Parallel()
	c := openShop(t, "", object{"overview": overviewAtAge(6 * time.Minute)})
	c.shows("Requests, 6 min Endpoints, 6 min")
	for _, shape := range []string{".trend .done", "td .done", "td .past .good"} {
		c.awaitFilled(shape, 100)
	}
}

func TestTimeAxisStartsAtTheOldestEventOnTheActivityAndHistoryPages(t *testing.T) {
	t.Parallel()
	at := ago(6 * time.Minute)
	c := openShop(t, "#/activity", object{
		"verdict":  emptyFleet(t)["verdict"],
		"timeline": object{"marks": []object{{"at": at, "text": "drain zone=a"}}},
		"history":  object{"history": []object{{"at": at, "kind": "endpoint", "host": "10.0.0.7:80", "state": "healthy", "condition": "up", "served": true}}},
	}, shopHost("10.0.0.7", "1"))
	c.until("document.querySelector('.swimlane-mark')?.style.left === '0%'")
	c.open("#/services/shop?tab=history")
	c.awaitFilled(".lane rect", 100)
}

func TestActivityPageShowsAProblemAsOngoingIfItsStartTimeIsUnknown(t *testing.T) {
	t.Parallel()
	answers := emptyFleet(t)
	answers["timeline"] = object{}
	answers["verdict"].(object)["problems"] = []object{{"kind": "fails_requests", "text": "most requests fail"}}
	c := openFleet(t, answers, "#/activity")
	c.awaitTexts(".happenings li", "Ongoing Problem most requests fail Still unresolved")
	c.until("document.querySelector('.swimlane-mark').title.startsWith('Ongoing')")
}
