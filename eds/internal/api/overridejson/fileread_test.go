package overridejson

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// A body can contain 100,000 overrides or errors, and parsing them all only to reject it would be expensive.
func TestDeclarativeConfigParserStopsEarlyAfterTooManyEntriesOrErrors(t *testing.T) {
	const count = 20_000
	for name, element := range map[string]string{"overrides": `"%d.test":"web"`, "mistakes": `"%d/":0`} {
		long := make([]string, count)
		for i := range long {
			long[i] = fmt.Sprintf(element, i)
		}
		body := []byte(`{"routes":{` + strings.Join(long, ",") + `}}`)
		allocs := testing.AllocsPerRun(1, func() {
			if _, _, err := DecodeFile(body, time.Now(), 50); err == nil || errors.Is(err, override.ErrFull) != (name == "overrides") {
				t.Errorf("too many %s: got %v, want an error, and ErrFull only for overrides", name, err)
			}
		})
		if allocs > 6*count { // Finding an element takes 3 allocations, and parsing it takes 20.
			t.Errorf("%.0f allocations for %d %s, want at most 6 each", allocs, count, name)
		}
	}
}
