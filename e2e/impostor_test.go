package e2e

import (
	"testing"
	"time"
)

func TestMemberCannotRegisterAnotherHostsEndpoint(t *testing.T) {
	m := machines(t, 3)
	must(t, 0, m.StartImpostors(testContext(t, waitTimeout), 3, 1))
	assertKeepsEndpoints(t, m, 2*time.Second)
	must(t, 0, m.CheckEndpointCount(testContext(t, waitTimeout), 3)) // and no other network
}
