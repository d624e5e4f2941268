package cli

import (
	"strings"
	"testing"
)

func TestAdviceForAnUnreadableMachineDirectoryFitsTheProcess(t *testing.T) {
	for _, tt := range []struct {
		isSystemDir, isInUnit bool
		want                  string
	}{
		{true, true, "SupplementaryGroups=rollcall"},
		{true, false, "with sudo"},
		{false, true, "as the user who joined"},
	} {
		if got := accessAdvice(tt.isSystemDir, tt.isInUnit); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}
