package show

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

// The console's lib/words.js is tested with the same file.
func TestAnEndpointIsUpFailingDownOrOut(t *testing.T) {
	file, err := os.ReadFile("../../../eds/internal/api/console/testdata/words.json")
	if err != nil {
		t.Fatal(err)
	}
	var all []struct {
		Word string
		client.Host
	}
	if err := json.Unmarshal(file, &all); err != nil || len(all) == 0 {
		t.Fatalf("%d endpoints, %v", len(all), err)
	}
	for _, e := range all {
		if got, _ := DisplayStatus(e.Host); got != e.Word || (e.Cause != "" && got != statusUp && !strings.Contains(Endpoint(now, "web", e.Host), got+": "+e.Cause)) {
			t.Errorf("%s, served %t: %s is %q, want %q", e.State, e.Served, e.Cause, got, e.Word)
		}
	}
}
