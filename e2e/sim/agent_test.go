package sim

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/agent"
	"github.com/rollcall-fleet/rollcall/internal/agent/stop"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/testutil/fakedocker"
)

const (
	engineSocket    = "/run/simulated-engine.sock"
	controlSocket   = "@simulated-agent"
	agentGossipPort = 7947
	// containerPID is above Linux's limit, so the agent finds no such process and relies on the engine's events.
	containerPID = 1<<22 + 1
)

var agentHTTP = netip.MustParseAddrPort("127.0.0.1:8080")

func (w *world) startAgent(m *machine) {
	w.tracef("the agent on %s starts", m.name)
	m.agentStartedAt = time.Now()
	m.agent = w.runProcess(m, m.name+" agent", func(p *process) {
		transport, err := hostos.GossipTransport[memberlist.Transport](hostos.From(p.ctx), m.at(agentGossipPort))
		if !p.isRunning() {
			return
		}
		w.must(err)
		opts := agent.Options{
			Name:          m.agentName,
			Address:       m.addr,
			EngineSocket:  engineSocket,
			ControlSocket: controlSocket,
			Ports:         agent.Ports{HTTP: agentHTTP},
			Logger:        p.logger,
			Pool: gossip.Options{
				Bind:       m.at(agentGossipPort),
				Seeds:      w.gossipSeeds(nil),
				KeyFile:    w.settings(m).Get("gossip-key-file"),
				EDSKeyFile: w.settings(m).Get("eds-pub"),
				Transport:  transport,
			},
		}
		w.blocking(func() { err = agent.Run(p.ctx, opts) })
		if p.ctx.Err() == nil {
			w.must(err)
		}
	})
}

// stopContainer runs `rollcall stop --yes`.
func (w *world) stopContainer(a *app) {
	command := w.newProcess(a.machine, "rollcall stop")
	defer command.kill()
	hasWarned := false
	opts := stop.Options{
		Engine:       engineSocket,
		Agents:       []string{controlSocket},
		DrainTimeout: 30 * time.Second,
		Force:        true,
		OnProgress: func(message string) {
			w.tracef("rollcall stop %s: %s", a, message)
			hasWarned = hasWarned || strings.HasPrefix(message, "warning")
		},
	}
	var result stop.Result
	var err error
	w.blocking(func() { result, err = stop.Container(command.ctx, opts, a.containerID()) })
	isClean := err == nil && result.WasServed && len(result.PendingClients) == 0 && !hasWarned
	w.tracef("rollcall stop %s: %s, confirmed: %t", a, outcome(err), isClean)
	// The command reports the result only after the container has exited, so the engine has recorded the earlier state.
	if isClean && a.useAtStop != nil {
		w.drainWasConfirmed(a, *a.useAtStop)
	}
}

// engine stands in for Docker. Its containers are removed when they exit.
type engine struct {
	api        *fakedocker.Engine
	containers map[string]*app // By ID.
}

func (w *world) startEngine(m *machine) {
	e := &engine{api: fakedocker.New(), containers: make(map[string]*app)}
	m.engine = e
	e.api.HandleFunc("POST /containers/{id}/stop", func(out http.ResponseWriter, r *http.Request) {
		w.mu.Lock()
		defer w.mu.Unlock()
		a := e.containers[r.PathValue("id")]
		if a == nil {
			http.NotFound(out, r)
			return
		}
		a.useAtStop = new(w.useOf(a))
		e.publish("kill", a)
		w.endApp(a)
		e.publish("stop", a)
		out.WriteHeader(http.StatusNoContent)
	})
	lis, err := w.newProcess(m, "engine").net.Listen("unix", engineSocket)
	w.must(err)
	w.serve(lis, e.api)
}

func (e *engine) add(a *app) {
	e.containers[a.containerID()] = a
	binding := object{"HostIp": "0.0.0.0", "HostPort": strconv.Itoa(int(a.addr.Port()))}
	e.api.Add(a.containerID(), a.nameInEngine(), containerPID, object{
		"Config":          object{"Labels": a.labels()},
		"HostConfig":      object{"AutoRemove": true},
		"NetworkSettings": object{"Ports": object{"8080/tcp": []object{binding}}},
	})
	e.publish("start", a)
}

func (e *engine) remove(a *app) {
	delete(e.containers, a.containerID())
	e.api.Remove(a.containerID())
	e.publish("die", a)
}

func (e *engine) rename(a *app) {
	e.api.Set(a.containerID(), object{"Name": "/" + a.nameInEngine()})
	e.publish("rename", a)
}

func (e *engine) publish(action string, a *app) {
	attributes := a.labels()
	attributes["name"] = a.nameInEngine()
	if action == "kill" {
		attributes["signal"] = "15"
	}
	e.api.Publish("container", action, a.containerID(), attributes)
}

type object = map[string]any

func (a *app) containerID() string { return fmt.Sprintf("%064x", a.number) }

func (a *app) nameInEngine() string {
	return cmp.Or(a.containerName, fmt.Sprint(a.service, "-", a.number))
}

func (a *app) labels() map[string]string {
	labels := map[string]string{"rollcall.service": a.service, "rollcall.health": healthPath, "rollcall.tag.version": a.version}
	if a.forwardAuth != "" {
		labels["rollcall.forward-auth"] = a.forwardAuth
	}
	return labels
}
