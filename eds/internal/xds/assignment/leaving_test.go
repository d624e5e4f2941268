package assignment

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Envoy answers 503 where all endpoints that match a request's tags are unhealthy, and takes any other where none matches.
func TestEndpointThatLeavesCannotBeChosenByItsTags(t *testing.T) {
	h := Endpoint{Endpoint: &registry.Endpoint{Endpoint: fleet.Endpoint{Tags: map[string]string{"version": "9"}}}}
	if tags := endpointMetadata(h, Keys{}).GetFilterMetadata()[metadataLB].GetFields(); tags["version"].GetStringValue() != "9" {
		t.Errorf("in service it has the metadata %v", tags)
	}
	h.Leaving = true
	if tags := endpointMetadata(h, Keys{}).GetFilterMetadata()[metadataLB].GetFields(); len(tags) > 0 {
		t.Errorf("while it leaves it has the metadata %v", tags)
	}
}
