package e2e

import (
	"strings"
	"syscall"
	"testing"
)

func TestRestartedServerServesContainersOnItsMachineOnlyIfTheirAgentConfirmsThem(t *testing.T) {
	t.Parallel()
	f := newMixedFleet(t, binary)
	agent := f.startAgent(binary)
	member, container := f.joinByGossip(binary), f.startContainer(agent)
	proxy, _ := f.envoyAt(0)
	f.envoys = append(f.envoys, proxy)
	f.allServe(member, container)

	f.withoutFailedRequests(func() { f.restart(0, syscall.SIGKILL) })
	if log := f.eds[0].Log(); strings.Contains(log, "endpoint removed") || strings.Contains(log, "no agent has confirmed") {
		t.Errorf("the server has doubted a running agent:\n%s", log)
	}
	f.allServe(member, container)

	// The container's port still answers, but nobody can say whose it is.
	agent.process.Kill()
	f.restart(0, syscall.SIGKILL)
	f.allServe(member)
	f.awaitCommandAt(0, 5, "status", "has not returned after an outage")
}

func TestRunningServerConfirmsTheContainersOnARestartedServersMachine(t *testing.T) {
	t.Parallel()
	for name, other := range map[string]string{"this release": binary, "0.3.0": mustFunc(latestRelease())(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newMixedFleet(t, binary)
			agent := f.startAgent(binary)
			f.startServer(1, other)
			container := f.startContainer(agent)
			f.eventually("the other server serves the container", responds(f.api[1], "/edsservice/"+f.Service, `"state":"healthy"`))
			agent.process.Kill()

			f.Binary = binary
			f.restart(0, syscall.SIGKILL)
			proxy, _ := f.envoyAt(0)
			proxy.awaitUpstreams(container.Upstream)
		})
	}
}
