package stops

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestOnlyLossesAtAnUnconfirmedStopAreExcused(t *testing.T) {
	stops := []stop{
		{addr: "127.0.0.1:1"},
		{addr: "127.0.0.1:2", warning: "an Envoy is cut off"},
		{addr: "127.0.0.1:3", unconfirmed: context.DeadlineExceeded},
	}
	answers := localfleet.Answers{{Status: http.StatusOK}, {Status: http.StatusOK, Err: context.DeadlineExceeded}}
	var log strings.Builder
	for _, port := range []int{2, 2, 3, 10} {
		answers = append(answers, localfleet.Answer{Status: http.StatusServiceUnavailable})
		fmt.Fprintf(&log, "rollcall: request failed: id=x method=POST status=503 endpoint=127.0.0.1:%d attempts=1\n", port)
	}
	r := summarize(stops, answers, log.String())
	const want = "3 stops, 1 unconfirmed, 5 of 6 requests lost (2 by confirmed stops, 1 by unconfirmed stops)"
	if r.String() != want || r.LostOtherwise() != 2 || r.Lossy != 1 || r.Warned != 1 {
		t.Errorf("got %+v, want %s, one warning and one lossy stop", r, want)
	}
}
