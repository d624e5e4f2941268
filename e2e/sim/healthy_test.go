package sim

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	envoyprocess "github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyreport"
)

var routineIsNoProblem = &invariant{"`rollcall status` reports no problem while processes restart cleanly."}

// The rounds of TestFleetKeepsItsPromises read the status only after a recovery. These rounds have no faults, so the
// status must be free of problems throughout.
func TestAHealthyFleetReportsNoProblem(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const seedWithThreeServersAndCA = 2
	routine := faultRounds
	routine.playRound = (*world).playRoutineRound
	runSeed(t, seedWithThreeServersAndCA, &tally{counts: make(map[string]int)}, routine)
}

// playRoutineRound restarts some applications in turn, as a deploy does, and then every Envoy. The rounds of a seed
// together restart every application. The first round also restarts an agent and the last EDS server.
func (w *world) playRoutineRound() {
	w.round = round{number: w.round.number + 1, beganAt: time.Now()}
	roundCtx, endRound := context.WithCancel(context.Background())
	last := len(w.servers) - 1
	restarted := w.servers[last]
	watching := w.spawn(func() { w.watchForProblems(roundCtx, w.servers[:last]) })
	var reporters []*process
	for _, e := range w.envoys {
		reporters = append(reporters, w.startReporter(e))
	}
	for i := w.round.number - 1; i < len(w.slots); i += roundsPerSeed {
		s := w.slots[i]
		w.stopApp(s.app)
		w.sleep(w.plan.between(0, 3*time.Second))
		w.startApp(s, s.machine.lowestFreePort())
		w.sleep(3 * time.Second)
	}
	if w.round.number == 1 {
		w.restartAgentAndServer(restarted)
	}
	w.sleep(client.EnvoyReportEvery)
	w.requireReports()
	for i, e := range w.envoys {
		reporters[i].terminate()
		w.await(reporters[i].exited)
		w.startEnvoy(e)
	}
	w.awaitRecovery()
	endRound()
	w.await(watching)
}

func (w *world) restartAgentAndServer(s *server) {
	m := pick(w.plan, filter(w.machines, func(m *machine) bool { return m.hasAgent }))
	m.agent.terminate()
	w.await(m.agent.exited)
	w.startAgent(m)
	w.sleep(3 * time.Second)
	w.stopServer(s)
	w.startServer(s)
	w.sleep(client.EnvoyReportEvery)
}

// startReporter runs the reporting part of `rollcall envoy run`. The Envoy ends when that process is terminated.
func (w *world) startReporter(e *envoy) *process {
	return w.runProcess(e.machine, "rollcall envoy run", func(p *process) {
		// The last report is sent after p.ctx is done.
		sender := w.newProcess(e.machine, "reports")
		defer sender.kill()
		var servers []string
		for i := range w.servers {
			servers = append(servers, strconv.Itoa(i))
		}
		options := envoyreport.Options{
			Node:     e.machine.name,
			Listener: "0.0.0.0:80",
			Servers:  func() []string { return servers },
			Warn:     func(error) {},
			Send: func(_ context.Context, server string, report client.EnvoyReport) error {
				w.mu.Lock()
				defer w.mu.Unlock()
				i, _ := strconv.Atoi(server)
				return w.call(sender, request{
					server: w.servers[i], method: http.MethodPut, path: "/clients/certificates", body: object{"envoy": report},
				})
			},
		}
		w.blocking(func() {
			_ = envoyreport.Run(p.ctx, options, envoyprocess.RunOptions{}, func(o envoyprocess.RunOptions) error {
				o.Started(0)
				<-p.ctx.Done()
				w.mu.Lock()
				defer w.mu.Unlock()
				e.process.kill()
				return nil
			})
		})
	})
}

// requireReports ends the seed unless every server knows every Envoy from its reports, and has counted no exit.
func (w *world) requireReports() {
	for _, s := range w.servers {
		var list client.FollowerList
		err := w.ask(s, "/clients", &list)
		flawless := filter(list.Envoys, func(e client.ReportedEnvoy) bool { return e.Running && e.Exits == 0 })
		if len(flawless) != len(w.envoys) {
			text := fmt.Sprintf("%s has the reports %+v: %s", s.machine.name, list.Envoys, outcome(err))
			w.report(violation{invariant: routineIsNoProblem, text: text})
		}
	}
}

// watchForProblems asks the given servers in turn for the status, until ctx is done.
func (w *world) watchForProblems(ctx context.Context, servers []*server) {
	for i := 0; w.sleepUnlessDone(ctx, time.Second); i++ {
		s := servers[i%len(servers)]
		var verdict client.Verdict
		if err := w.ask(s, "/verdict", &verdict); err != nil || len(verdict.Problems) > 0 {
			text := fmt.Sprintf("%s has the problems %+v: %s", s.machine.name, verdict.Problems, outcome(err))
			w.report(violation{invariant: routineIsNoProblem, text: text})
		}
	}
}
