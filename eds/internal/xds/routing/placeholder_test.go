package routing_test

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

func TestPlaceholderIsRecognizedByTheVersionThatAClientReports(t *testing.T) {
	table, err := routing.New(routing.Options{}).Next(&registry.Snapshot{
		Services: []*registry.Service{{Name: "awaited", HasNoRecords: true}, {Name: "known"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"awaited": true, "known": false} {
		reported := routing.SetOfVersions(map[string]string{name: table.Clusters.Find(name).Version})
		if got := routing.IsPlaceholder(reported.Find(name)); got != want {
			t.Errorf("the cluster %s is a placeholder: %t, want %t", name, got, want)
		}
	}
}
