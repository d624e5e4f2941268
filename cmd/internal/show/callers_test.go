package show

import (
	"io"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestWhatCallersGotFollowsTheOtherColumns(t *testing.T) {
	serviceWith := func(c *client.Callers) client.Service {
		return client.Service{Mode: "auto", Served: 1, Of: 1, Callers: c}
	}
	assertOutput(t, `
SERVICE  MODE  SERVED  OVERRIDES  REQ/MIN  5XX  UNANSWERED  P50    P95
fast     auto  1 of 1  0          9        0    0           <1ms   ~4ms
hung     auto  1 of 1  0          60       0    60          -      -
idle     auto  1 of 1  0          -        -    -           -      -
shop     auto  1 of 1  0          1200     3    1           ~18ms  ~2.2s
warm     auto  1 of 1  0          ~480     0    0           -      -
young    auto  1 of 1  0          -        0    0           -      -
`, func(w io.Writer) error {
		return Services(w, now, map[string]client.Service{
			"fast":  serviceWith(&client.Callers{Requests: 9, MedianMillis: 0.3, P95Millis: 4.2}),
			"hung":  serviceWith(&client.Callers{Requests: 60, Unanswered: 60}),
			"idle":  serviceWith(nil),
			"shop":  serviceWith(&client.Callers{Requests: 1200, ServerErrors: 3, Unanswered: 1, MedianMillis: 17.6, P95Millis: 2190}),
			"warm":  serviceWith(&client.Callers{Requests: 190, Partial: &client.RequestSample{Requests: 160, Seconds: 20}}),
			"young": serviceWith(&client.Callers{Requests: 30, Partial: &client.RequestSample{}}),
		}, nil)
	})
}
