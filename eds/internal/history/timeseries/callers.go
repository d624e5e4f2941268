package timeseries

import (
	"math"

	"github.com/rollcall-fleet/rollcall/client"
)

// CallerPoint is what the callers of a service got during one point. See client.Callers. Every server receives these
// figures from all Envoys, so the servers do not exchange them, and they are not backfilled after a restart.
type CallerPoint struct {
	Requests, ServerErrors, Unanswered uint32
	MedianMillis, P95Millis            float32
}

// addCallerPoints adds the given number of points after lastIndex. The last one gets the figures, because the others
// stand for a pause of this process, during which it received no reports.
func (series *serviceSeries) addCallerPoints(c client.Callers, lastIndex, points int) {
	if series.callers == nil {
		if c == (client.Callers{}) {
			return
		}
		series.callers = make([]CallerPoint, Points)
	}
	for i := 1; i < points; i++ {
		series.callers[(lastIndex+i)%Points] = CallerPoint{}
	}
	series.callers[(lastIndex+points)%Points] = CallerPoint{
		Requests:     uint32(min(c.Requests, math.MaxUint32)),
		ServerErrors: uint32(min(c.ServerErrors, math.MaxUint32)),
		Unanswered:   uint32(min(c.Unanswered, math.MaxUint32)),
		MedianMillis: float32(c.MedianMillis),
		P95Millis:    float32(c.P95Millis),
	}
}
