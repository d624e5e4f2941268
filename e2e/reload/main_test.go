package reload

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

func TestMain(m *testing.M) {
	harness.Main(m)
}
