package presence_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// lastRelease answers in the encoding of 0.10.0. e2e/upgrade tests beside the real one. testFleet.mu guards the fields.
type lastRelease struct {
	*testServer
	census, arrived string // JSON.
	hasEdge         bool   // The Envoy that it is asked about has connected to it.
}

func (f *testFleet) startLastRelease(host byte) *lastRelease {
	old := &lastRelease{census: "{}", arrived: "{}"}
	id := f.nextID()
	old.testServer = f.startWith(host, disk{}, func(_ context.Context, b []byte) []byte {
		var request struct {
			Kind   string `json:"peer"`
			CutOff []any  `json:"cut_off"`
			Since  []any  `json:"since"`
		}
		_ = json.Unmarshal(b, &request)
		f.mu.Lock()
		defer f.mu.Unlock()
		if request.Kind == "deaths" {
			return fmt.Appendf(nil, `{"peer":"deaths","evidence":[{"has_successor":%t}]}`, old.hasEdge)
		}
		response := fmt.Sprintf(`{"peer":"clients","from":%q,"now":%q,"census":%s`,
			id, time.Now().Format(time.RFC3339Nano), old.census)
		if len(request.Since) > 0 {
			response += `,"arrived":[` + old.arrived + `]`
		}
		if len(request.CutOff) > 0 && old.hasEdge {
			response += `,"returned":[0]`
		}
		return []byte(response + "}")
	})
	return old
}

func TestLostServerWithoutAListIsNotTakenToBeEmpty(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
		old := f.startLastRelease(3)
		old.change(func() { old.census = `{"envoys":1,"subscriptions":1}` })
		time.Sleep(settleTime)
		old.exit(fleet.Dead)
		expectGaps(t, "EDS server 10.0.0.3:7946 is unreachable, and 1 Envoy that used it has not connected to another server", true, a, b)
		b.connect("edge", edgeIP)
		expectGaps(t, "", false, a, b)
	})
}

func TestEnvoyMayMoveToAServerWithoutAList(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
		old := f.startLastRelease(3)
		b.connect("edge", edgeIP)
		b.losePower()
		expectGaps(t, notMoved, true, a)
		old.change(func() { old.arrived = `{"envoys":1,"subscriptions":1}` })
		expectGaps(t, "", false, a)
	})
}

func TestServerWithoutAListIsAskedAboutEachAbsence(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, a, b *testServer) {
		old := f.startLastRelease(3)
		a.timeOut(a.connect("other", otherIP), nil)
		f.killEdge()
		time.Sleep(adoptionTime)
		expectGaps(t, "Envoy other at 10.0.1.2 is cut off", true, a, b)
		f.expect(deadEdge, a, b)
		old.change(func() { old.hasEdge = true })
		expectGaps(t, "", false, a, b)
		f.expectQuiet()
	})
}

func TestQuestionsOfTheLastReleaseAreAnswered(t *testing.T) {
	inFleet(t, func(t *testing.T, _ *testFleet, a, _ *testServer) {
		before := time.Now().Format(time.RFC3339Nano)
		a.connectProcess("edge", edgeIP, "second")
		a.report("first", nil)
		record := func(node, addr string) string {
			return fmt.Sprintf(`{"node":%q,"addr":%q,"kind":"envoy","process":"first","heard":%q,"since":%[3]q,"all":true}`, node, addr, before)
		}
		for request, wants := range map[string][]string{
			fmt.Sprintf(`{"peer":"clients","now":%q,"census":{},"since":[%[1]q],"cut_off":[%s,%s]}`, before, record("other", otherIP), record("edge", edgeIP)): {
				`"peer":"clients"`, `"census":{"envoys":1,"subscriptions":1}`, `"arrived":[{"envoys":1,"subscriptions":1}]`, `"returned":[1]`,
				`"flags":{"--near":"1"}`,
			},
			`{"peer":"deaths","deaths":[` + record("edge", edgeIP) + `]}`: {
				`{"peer":"deaths","has_clients":true,"evidence":[{"listener":"0.0.0.0:443","has_successor":true}]}`,
			},
			`{"peer":"envoy","node":"edge","addr":"10.0.1.1"}`: {`{"is_client":true}`},
		} {
			response := string(a.answer(t.Context(), []byte(request)))
			for _, want := range wants {
				if !strings.Contains(response, want) {
					t.Errorf("the response to %s is %s, which lacks %s", request, response, want)
				}
			}
		}
		expectGaps(t, "Envoy other at 10.0.1.2 is cut off", true, a)
	})
}

func TestRecordsThatTheLastReleaseSavedAreRestored(t *testing.T) {
	inFleet(t, func(t *testing.T, f *testFleet, _, _ *testServer) {
		var v ledger.Vanished
		var d observed.DeadEnvoy
		now := time.Now().Format(time.RFC3339)
		for record, into := range map[string]any{
			fmt.Sprintf(`{"node":"other","addr":"10.0.1.2","kind":"envoy","heard":%q,"since":%[1]q,"services":["web"]}`, now):                       &v,
			fmt.Sprintf(`{"node":"edge","addr":"10.0.1.1","kind":"envoy","process":"p","since":%q,"listener":"0.0.0.0:443","confirmed":true}`, now): &d,
		} {
			if err := json.Unmarshal([]byte(record), into); err != nil {
				t.Fatal(err)
			}
		}
		s := f.start(3, disk{map[string]*ledger.Vanished{"envoy other@10.0.1.2": &v}, map[string]observed.DeadEnvoy{"edge@10.0.1.1 p": d}})
		f.expect(deadEdge, s)
		expectGaps(t, "Envoy other at 10.0.1.2 is cut off", true, s, f.a)
		f.expect(deadEdge, s, f.a)
	})
}
