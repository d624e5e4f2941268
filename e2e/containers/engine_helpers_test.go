package containers

import (
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// runOnContainer runs lines of shell where c is, with its id as $c, and returns when the last of them began. Those before it print nothing.
func runOnContainer(c engines.Container, lines string) time.Time {
	c.T.Helper()
	last := strings.LastIndex(lines, "\n") + 1
	said := strings.Fields(c.Sh("c=" + c.ID + "\n" + lines[:last] + "date +%s%N\n" + lines[last:]))
	return time.Unix(0, must.Get(strconv.ParseInt(said[0], 10, 64))(c.T))
}
