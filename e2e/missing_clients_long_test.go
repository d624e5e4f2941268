//go:build long

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestLongHungEnvoyIsAProblemUntilItIsDismissedOrReturns(t *testing.T) {
	release := mustFunc(previousRelease())(t)
	t.Parallel()
	p := newServerPair(t)
	drained, stopped, _ := p.upstream(), p.upstream("--drain-timeout", "40s"), p.upstream()
	p.Binary = release
	stoppedOld := p.upstream("--drain-timeout", "40s")
	p.Binary = binary
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(app.Close)
	p.namedEnvoyAt(0, "edge-1")
	hung, killed := p.namedEnvoyAt(1, "edge-2"), p.namedEnvoyAt(1, "edge-3")
	p.awaitCommandAt(0, 0, p.drainCommand(drained), "acknowledged by every Envoy")
	p.awaitCommandAt(0, 0, fmt.Sprintf("undrain %s %s --wait", p.Service, local(drained.Port)))

	must(t, 0, syscall.Kill(killed, syscall.SIGKILL))
	must(t, 0, syscall.Kill(hung, syscall.SIGSTOP))
	t.Cleanup(func() { _ = syscall.Kill(hung, syscall.SIGCONT) })
	name := "Envoy edge-2 on " + mustFunc(os.Hostname())(t) + " (127.0.0.1)"
	p.awaitVerdictAt(name+" stopped responding", 0, 1)
	for i := range p.api {
		p.awaitCommandAt(i, 5, p.drainCommand(drained), name+" is cut off", "rollcall dismiss cut_off edge-2@127.0.0.1")
		p.awaitCommandAt(i, 0, fmt.Sprintf("why %s %s", p.Service, local(drained.Port)), name+" is cut off")
		p.awaitCommandAt(i, 0, "hosts -o json "+p.Service, `"unconfirmed": 1`)
	}
	if out := p.awaitCommandAt(0, 5, "status"); strings.Contains(out, "edge-3") {
		t.Errorf("an Envoy that was killed is reported:\n%s", out)
	}

	// Applications stop as usual, and those of this release warn.
	for _, u := range []*localfleet.Upstream{stopped, stoppedOld} {
		must(t, 0, u.Stop(testContext(t, waitTimeout)))
		awaitLog(t, u.Process, "msg=drained")
	}
	p.awaitLogLine(stopped.Process, "level=WARN", name+" is cut off")
	registration := fmt.Sprintf("/register/%s/%s", p.Service, app.Listener.Addr())
	p.request(http.StatusOK, http.MethodPut, registration, "{}")
	if body := p.request(http.StatusOK, http.MethodDelete, registration+"?wait=acked&timeout=50s", ""); !strings.Contains(body, `"acked":true`) ||
		!strings.Contains(body, name+" is cut off") {
		t.Errorf("the response to a deregistration is %s", body)
	}

	p.restart(1, syscall.SIGTERM)
	p.awaitVerdictAt(name+" stopped responding", 0, 1)
	p.awaitCommandAt(0, 3, "dismiss cut_off edge-9@127.0.0.1", "no current finding")
	p.awaitCommandAt(0, 0, "dismiss cut_off edge-2@127.0.0.1 --reason frozen", "dismissed: "+name)
	p.awaitVerdictAt("all is well", 0, 1)
	for i := range p.api {
		p.awaitCommandAt(i, 0, p.drainCommand(drained), "acknowledged by every connected Envoy")
		p.awaitCommandAt(i, 0, "audit", "finding dismissed", "cut_off edge-2@127.0.0.1", "frozen")
	}

	must(t, 0, syscall.Kill(hung, syscall.SIGCONT))
	for i := range p.api {
		p.awaitCommandAt(i, 0, p.drainCommand(drained), "acknowledged by every Envoy")
	}
	p.awaitVerdictAt("all is well", 0, 1)
}

func TestLongStopWarnsOfAnEnvoyThatIsCutOffFromTheNetwork(t *testing.T) {
	t.Parallel()
	s := newShops(t, "")
	stopped, stays := s.machines[0].runs(containerLine), s.machines[1].runs(containerLine)
	s.awaitContainers(stopped, stays)
	const proxy = "10.0.0.9"
	must(t, 0, s.network.Cut(t.Context(), s.index[proxy], true))
	for _, server := range s.servers {
		awaitLog(t, server, "client stopped responding and has not reconnected")
	}
	// sh fails the test unless the exit code is 0.
	if out := stopped.sh("rollcall stop --drain-timeout 40s " + stopped.id); !strings.Contains(out, "warning: requests may still arrive: Envoy envoy on ") {
		t.Errorf("rollcall stop prints:\n%s", out)
	}
	must(t, 0, s.network.Cut(t.Context(), s.index[proxy], false))
	s.awaitContainers(stays)
	for _, server := range s.servers {
		awaitLog(t, server, "client that was cut off has reconnected")
	}
}
