package operator

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestContainerWhoseNameLooksLikeAnIDCanBeNamed(t *testing.T) {
	container := member(firstID, "web", 8081)
	container.Endpoint.Tags = map[string]string{agentproto.TagContainer: "db-1"}
	r := newTestAPIWith(t, container, member(secondID, "web", 8082))
	r.runSteps(step{"drain web db-1", 0, ":8081: drain by ann"})
}
