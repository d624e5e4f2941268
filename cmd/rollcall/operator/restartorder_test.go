package operator

import (
	"slices"
	"testing"
)

func TestEDSServerRestartsBeforeTheOtherUnits(t *testing.T) {
	got := serverFirst([]string{"rollcall-agent.service", "rollcall-eds.service", "rollcall@web.service"})
	if want := []string{"rollcall-eds.service", "rollcall-agent.service", "rollcall@web.service"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
