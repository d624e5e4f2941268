package retransmit_test

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/sys/retransmit"
)

func TestCapAndFewerRetriesAreNeverCombined(t *testing.T) {
	for name, tt := range map[string]struct {
		kernel  retransmit.Kernel
		wantCap bool
	}{
		"new kernel":                  {kernel: retransmit.Kernel{HasCap: true, Retries: 15}, wantCap: true},
		"new kernel, more retries":    {kernel: retransmit.Kernel{HasCap: true, Retries: 20}, wantCap: true},
		"new kernel, fewer retries":   {kernel: retransmit.Kernel{HasCap: true, Retries: 14}},
		"new kernel, unknown retries": {kernel: retransmit.Kernel{HasCap: true}},
		"old kernel":                  {kernel: retransmit.Kernel{Retries: 15}},
		"old kernel, fewer retries":   {kernel: retransmit.Kernel{Retries: 6}},
		"not Linux":                   {},
	} {
		if got := tt.kernel.ShouldCap(); got != tt.wantCap {
			t.Errorf("%s: ShouldCap is %t", name, got)
		}
	}
}
