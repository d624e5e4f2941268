package assignment

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// Envoy returns 503 if all endpoints that match a request's tags are unhealthy. If no endpoint matches, it falls back
// to any endpoint.
func TestEndpointBeingRemovedHasNoSubsetMetadata(t *testing.T) {
	h := Endpoint{Endpoint: &registry.Endpoint{Tags: map[string]string{"version": "9"}}}
	if tags := endpointMetadata(h, Keys{}).GetFilterMetadata()[metadataLB].GetFields(); tags["version"].GetStringValue() != "9" {
		t.Errorf("a serving endpoint has the metadata %v, want version 9", tags)
	}
	h.Leaving = true
	if tags := endpointMetadata(h, Keys{}).GetFilterMetadata()[metadataLB].GetFields(); len(tags) > 0 {
		t.Errorf("a leaving endpoint has the metadata %v, want none", tags)
	}
}
