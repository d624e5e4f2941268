package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// namedEnvoyAt starts an Envoy that knows only the i-th server, and returns its process ID.
func (p *serverPair) namedEnvoyAt(i int, node string) int {
	p.t.Helper()
	at := mustFunc(localfleet.FreeAddresses())(p.t)
	at.HTTP, at.XDS, at.Gossip = p.at[i].HTTP, p.at[i].XDS, p.at[i].Gossip
	return childOf(p.t, newHarnessAt(p.t, at).envoy(envoy.DeltaADS, "--node-id", node).PID())
}

// awaitCommandAt repeats a command at the i-th server until it has the exit code and prints all the parts.
func (p *serverPair) awaitCommandAt(i, code int, command string, parts ...string) (output string) {
	p.t.Helper()
	p.eventually(command, func(context.Context) error {
		var got int
		got, output = rollcall(p.t, append(strings.Fields(command), "--server", p.at[i].HTTP)...)
		for _, part := range append(parts, "") {
			if got != code || !strings.Contains(output, part) {
				return fmt.Errorf("server %d: exit code %d, want %d and %q:\n%s", i, got, code, part, output)
			}
		}
		return nil
	})
	return output
}

// awaitVerdictAt waits until the first line of the status contains a text at each of the given servers. The exit code
// must be 0 if the text is "all is well", and 5 otherwise.
func (p *serverPair) awaitVerdictAt(text string, servers ...int) {
	p.t.Helper()
	want := 5
	if text == "all is well" {
		want = 0
	}
	for _, i := range servers {
		p.eventually("the status says "+text, func(context.Context) error {
			code, out := rollcall(p.t, "status", "--server", p.at[i].HTTP)
			if first, _, _ := strings.Cut(out, "\n"); code != want || !strings.Contains(first, text) {
				return fmt.Errorf("server %d: exit code %d:\n%s", i, code, out)
			}
			return nil
		})
	}
}

// drainCommand drains u and waits briefly, so that a command that is expected to time out can be repeated.
func (p *serverPair) drainCommand(u *localfleet.Upstream) string {
	return fmt.Sprintf("drain %s %s --for 2h --wait-timeout 1s", p.Service, local(u.Port))
}

func TestWaitNamesAnUnreachableServerWhoseEnvoyIsMissing(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	drained, _ := p.upstream(), p.upstream()
	mustFunc(p.StartDynamicEnvoy(string(envoy.DeltaADS), "--node-id", "edge-1"))(t)
	// An Envoy that connects after the other server's last report would count as having moved from there.
	p.awaitCommandAt(0, 0, "clients", "edge-1")
	p.namedEnvoyAt(1, "edge-2")
	host := mustFunc(os.Hostname())(t)
	p.awaitCommandAt(0, 0, "clients", "edge-1", host, "1 client is connected to other EDS servers: add --all")
	p.awaitCommandAt(0, 0, "clients --all", "edge-1", "edge-2", p.at[0].Gossip, p.at[1].Gossip)
	p.awaitCommandAt(0, 0, "lb-policy "+p.Service+" round_robin --dry-run", "1 client of this server would receive the change")
	p.awaitVerdictAt("all is well", 0, 1)

	p.eds[1].Kill()
	p.awaitVerdictAt("EDS server "+p.at[1].Gossip+" does not respond", 0)
	p.awaitCommandAt(0, 5, p.drainCommand(drained), "EDS server "+p.at[1].Gossip+" is unreachable, and 1 Envoy that used it")
	p.awaitCommandAt(0, 0, "dismiss silent "+p.at[1].Gossip, "dismissed: EDS server")
	p.awaitVerdictAt("all is well", 0)
	p.awaitCommandAt(0, 0, p.drainCommand(drained), "acknowledged by every connected Envoy")

	p.start(1)
	p.ready(1)
	p.awaitVerdictAt("all is well", 0, 1)
	p.awaitCommandAt(0, 0, p.drainCommand(drained), "acknowledged by every Envoy")
	p.awaitCommandAt(1, 0, "audit", "finding dismissed", "silent "+p.at[1].Gossip)
}

func TestWaitSucceedsOnceTheEnvoyOfAKilledServerHasMoved(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	drained, _ := p.upstream(), p.upstream()
	p.envoyOfBoth(envoy.DeltaADS)
	killed := p.fedBy()
	p.awaitCommandAt(1-killed, 0, "clients", "1 client is connected to other EDS servers")
	p.eds[killed].Kill()
	p.awaitCommandAt(1-killed, 0, p.drainCommand(drained), "acknowledged by every Envoy")
}

func TestStatusNamesAFlagThatDiffersBetweenServers(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	p.upstream()
	same := p.args[1]
	p.args[1] = append([]string{"--near", "zone"}, same...)
	p.restart(1, syscall.SIGTERM)
	for i := range p.api {
		p.awaitCommandAt(i, 0, "status", "all is well",
			fmt.Sprintf("--near differs between EDS servers (off on %s; zone on %s)", p.at[0].Gossip, p.at[1].Gossip))
	}
	p.args[1] = same
	p.restart(1, syscall.SIGTERM)
	for _, api := range p.api {
		p.eventually("the note disappears", func(ctx context.Context) error {
			body, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/verdict", "")
			if err == nil && strings.Contains(body, "--near") {
				err = fmt.Errorf("the verdict is %s", body)
			}
			return err
		})
	}
}

// The Envoy polls the first server once and then only the second, as round robin can make it do for a long time.
func TestPollsToOneServerAcknowledgeForBoth(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	drained, stays := p.upstream(), p.upstream()
	p.namedEnvoyAt(0, "streaming")
	at := mustFunc(localfleet.FreeAddresses())(t)
	at.HTTP, at.XDS, at.Gossip = p.at[1].HTTP, p.at[1].XDS, p.at[1].Gossip
	poller := newHarnessAt(t, at)
	poller.envoy(envoy.REST, "--node-id", "poller")
	poller.awaitUpstreams(drained, stays)
	poll := fmt.Sprintf(`{"node":{"id":"poller"},"resource_names":[%q]}`, p.Service)
	p.request(http.StatusOK, http.MethodPost, "/v3/discovery:endpoints", poll)
	p.awaitCommandAt(0, 0, p.drainCommand(drained), "acknowledged by every Envoy")
	p.awaitVerdictAt("all is well", 0, 1)
	// The first server forgets a silent REST client after a minute, which would end the wait too.
	var list client.FollowerList
	must(t, 0, p.api[0].Get(testContext(t, waitTimeout), "/clients?node=poller", &list))
	if len(list.Clients) != 1 {
		t.Errorf("the wait ended only after the first server had forgotten the Envoy: %+v", list)
	}
}

// A server of the previous release knows neither dismissals nor the exchange about clients, and reports no flags.
func TestPreviousReleaseToleratesDismissalsAndIsAccountedFor(t *testing.T) {
	release := mustFunc(previousRelease())(t)
	t.Parallel()
	p := newServerPair(t)
	drained, _ := p.upstream(), p.upstream()
	oldAt := mustFunc(localfleet.FreeAddresses())(t)
	p.Binary = release
	old := mustFunc(p.StartEDSAt(oldAt, "--join", p.at[0].Gossip, "--near", "zone"))(t)
	p.Binary = binary
	withOld := &serverPair{harness: p.harness, at: [2]localfleet.Addresses{oldAt}}
	withOld.namedEnvoyAt(0, "edge-old")
	p.awaitCommandAt(0, 0, "clients", "1 client is connected to other EDS servers")
	p.awaitCommandAt(0, 0, "clients --all", "edge-old", oldAt.Gossip)
	if out := p.awaitCommandAt(0, 0, "status", "all is well"); strings.Contains(out, "--near") {
		t.Errorf("the flags of the previous release are compared:\n%s", out)
	}

	p.eds[1].Kill()
	withOld.awaitVerdictAt("EDS server "+p.at[1].Gossip+" does not answer", 0)
	p.awaitCommandAt(0, 0, "dismiss silent "+p.at[1].Gossip)
	p.awaitVerdictAt("all is well", 0)
	p.awaitCommandAt(0, 0, p.drainCommand(drained), "acknowledged by every Envoy")
	if log := old.Log(); strings.Contains(log, "from another EDS server\" server=") || strings.Contains(log, "cannot be read") {
		t.Errorf("the previous release complains about a message:\n%s", log)
	}

	old.Kill()
	p.awaitCommandAt(0, 5, p.drainCommand(drained), "EDS server "+oldAt.Gossip+" is unreachable, and 1 Envoy that used it")
}
