package run_test

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/run"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// The drain of the program's own endpoint takes no time, that of the other one takes an hour.
func TestWhatAProgramRegistersIsDrainedBeforeTheProgramIsStopped(t *testing.T) {
	t.Parallel()
	o, other, addr := observe(t), observe(t), unusedAddr(t)
	as := func(what string) string { return fmt.Sprintf("env %s='%s' %s %s ", asProgram, what, os.Args[0], addr) }
	r := start(t, "", run.Options{
		Endpoint: endpoint(addr, "tcp", o.seed(), upstream.WithDrainTimeout(0)), DrainTimeout: time.Hour,
		Program: []string{"sh", "-c", as("register") + other.Self().Gossip.String() + " 2>/dev/null & exec " + as("server")},
	})
	r.started(t)
	o.await(t, "healthy", hasHealth(fleet.Healthy))
	other.await(t, "healthy", hasHealth(fleet.Healthy))
	r.signals <- syscall.SIGTERM
	o.await(t, "draining", hasHealth(fleet.Draining))
	other.await(t, "draining", hasHealth(fleet.Draining))
	if status := get(t, addr, "/healthz"); status != 200 || strings.Contains(r.log.String(), "stopping the program") {
		t.Errorf("the program answers %d while what it has registered drains", status)
	}
	r.signals <- syscall.SIGTERM // ends the drain
	r.says(t, "terminated")
	r.ends(t, 0, "")
}
