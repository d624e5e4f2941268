package overrides

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

// smokeTests also run in make test.
var smokeTests = []func(*testing.T){
	TestOperatorsOverrideOneHost,
}

func TestMain(m *testing.M) {
	harness.Main(m, smokeTests...)
}
