package api

import (
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/history/events"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// schemas are the names of the document's schemas, for each kind of event.
var schemas = map[events.Kind]string{
	events.KindMember: "MemberEvent", events.KindEndpoint: "EndpointEvent", events.KindOverride: "OverrideEvent",
	events.KindClient: "ClientEvent", events.KindGuard: "GuardEvent", events.KindProgress: "ProgressEvent",
}

func TestOpenAPIDescribesEveryEventField(t *testing.T) {
	doc, _ := parsedOpenAPI()
	for kind, event := range map[events.Kind]any{
		events.KindMember: events.Member{}, events.KindEndpoint: events.Endpoint{}, events.KindOverride: events.Override{},
		events.KindClient: events.Client{}, events.KindGuard: events.Guard{}, events.KindProgress: events.Progress{},
	} {
		var fields, required []string
		for _, field := range reflect.VisibleFields(reflect.TypeOf(event)) {
			if field.Anonymous { // VisibleFields lists the embedded struct's fields separately.
				continue
			}
			name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
			fields = append(fields, name)
			if options == "" {
				required = append(required, name)
			}
		}
		schema := doc.Components.Schemas[schemas[kind]].Value
		slices.Sort(fields)
		if documented := slices.Sorted(maps.Keys(schema.Properties)); !slices.Equal(documented, fields) {
			t.Errorf("the %s event has the fields %q, but OpenAPI lists %q", kind, fields, documented)
		}
		if !slices.Equal(schema.Required, required) {
			t.Errorf("the %s event always has the fields %q, but OpenAPI requires %q", kind, required, schema.Required)
		}
		if !strings.Contains(doc.Paths.Find("/events").Get.Description, schemas[kind]) {
			t.Errorf("the description of GET /events does not mention %s", schemas[kind])
		}
	}
}

// pendingRollouts reports one change, which the only client has not acknowledged.
type pendingRollouts struct{}

func (pendingRollouts) ChangedSince(uint64) ([]string, uint64) { return []string{"myservice"}, 1 }
func (pendingRollouts) Rollout(service string) ledger.Rollout {
	return ledger.Rollout{Service: service, Push: 1, Total: 1, Behind: []string{"envoy-1"}}
}

func TestEventsConformToOpenAPI(t *testing.T) {
	r := newRig(t)
	doc, _ := parsedOpenAPI()
	r.mustMergePatch(200, "PATCH", hostByID, `{"state":"drain","load_balancing_weight":5,"expires_in":"1h","reason":"disk"}`)
	r.must(201, "POST", "/edsservice/myservice", payload)
	held := *r.registry.Snapshot()
	held.Knowledge, held.Services = registry.Conditions{Settled: true, Isolated: true}.Knowledge(), slices.Clone(held.Services)
	held.Services[0] = new(*held.Services[0])
	held.Services[0].Guard = &registry.Guard{Since: start, Until: start.Add(time.Hour), Held: 1}
	seen := make(map[events.Kind]int)
	synctest.Test(t, func(t *testing.T) {
		hub := events.New(events.Options{
			Overrides: func() ([]override.Override, uint64) { return r.store.Active() },
			Clients:   func(uint64) ([]ledger.Client, uint64) { return []ledger.Client{nackingClient()}, 1 },
			Rollouts:  pendingRollouts{},
		})
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { hub.Run(ctx) })
		defer func() {
			stop()
			running.Wait()
		}()
		reader, err := hub.Subscribe("")
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		for _, snap := range []*registry.Snapshot{r.registry.Snapshot(), &held, {}} {
			hub.Update(snap)
			time.Sleep(2 * time.Second) // The hub reads its clients once a second.
			taken, err := reader.Take()
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range taken {
				var data any
				if err := json.Unmarshal(e.Data, &data); err != nil {
					t.Fatal(err)
				}
				if err := doc.Components.Schemas[schemas[e.Kind]].Value.VisitJSON(data); err != nil {
					t.Errorf("the %s event %s does not match its schema: %v", e.Kind, e.Data, err)
				}
				seen[e.Kind]++
			}
		}
	})
	if len(seen) != len(schemas) {
		t.Errorf("the events by kind are %v, want every kind", seen)
	}
}
