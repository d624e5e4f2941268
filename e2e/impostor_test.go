package e2e

import (
	"testing"
	"time"
)

func TestMemberCannotRegisterAnotherHostsEndpoint(t *testing.T) {
	m := machines(t, 3)
	must(t, 0, m.StartImpostors(within(t, patience), 3, 1))
	keeps(t, m, 2*time.Second)
	must(t, 0, m.CheckEndpointCount(within(t, patience), 3)) // and no other network
}
