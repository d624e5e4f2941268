package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

// The limits catch a large dependency that is linked by accident. One rollcall process runs alongside each upstream, so
// everything it links costs memory many times over. To see why a package is linked, run go build -ldflags=-dumpdep.
func TestBinariesStayWithinTheirSize(t *testing.T) {
	harness.Parallel(t)
	for name, most := range map[string]int64{"rollcall": 16_500_000, "rollcall-eds": 40_000_000} {
		info, err := os.Stat(filepath.Join(filepath.Dir(harness.Binary), name))
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() > most {
			t.Errorf("%s has %d bytes, at most %d are allowed", name, info.Size(), most)
		}
	}
}
