package console

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
)

func TestMain(m *testing.M) {
	defer webconsole.StopBrowser()
	harness.Main(m)
}
