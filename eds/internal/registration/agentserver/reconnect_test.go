package agentserver

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// An agent that was started again, or whose connection has broken, may be back before the end of the one before is known.
func TestAgentThatIsBackAtOnceIsNotMissed(t *testing.T) {
	withFixture(t, func(r *fixture) {
		first, end := r.agent()
		r.hear(first, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		ended := make(chan struct{})
		go func() { end(); close(ended) }()
		time.Sleep(reconnectGracePeriod / 2)
		second, endSecond := r.agent()
		defer endSecond()
		r.hear(second, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		<-ended
		time.Sleep(time.Second)
		if m := r.registration(); m.Liveness != fleet.Alive {
			t.Errorf("its agent speaks for it, and it is %s", m.Liveness)
		}
	})
}

func TestEndpointWhosePortHasRefusedForAMomentComesBack(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, end := r.agent()
		defer end()
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		r.store.Observe(probe.KeyOf(r.registration()), regstore.AnyRevision, regstore.PortRefused)
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		r.becomes("back", time.Minute, func(m *fleet.Member) bool { return m.Liveness == fleet.Alive })
	})
}

func TestEndpointIsRegisteredOnceItsAddressIsFree(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, end := r.agent()
		defer end()
		c, err := a.toRequest(r.entry(agentproto.Running, "a"))
		if err != nil {
			t.Fatal(err)
		}
		c.By.By, c.Names, c.ViaAgent = "alice", nil, false // a program on the same machine, with a token of its own
		if _, _, err := r.store.Put(c); err != nil {
			t.Fatal(err)
		}
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Cause: regstore.TakenError{Addr: address, By: "alice"}.Error(), Retrying: true})
		time.Sleep(time.Minute) // it is said once
		r.store.Observe(probe.KeyOf(r.registration()), regstore.AnyRevision, regstore.PortRefused)
		r.hears(agentproto.Reply{Instance: "a", Served: true})
	})
}

func TestAnotherAgentEndsOnlyWhatHasEnded(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, end := r.agent()
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		was := r.registration().ID
		end()
		a, end = r.agent()
		r.hear(a, agentproto.Entry{Addr: address, Instance: "a", State: agentproto.Starting})
		r.hear(a, agentproto.Entry{State: agentproto.SnapshotEnd})
		if m := r.registration(); m.ID != was || m.Liveness != fleet.Dead || m.Registered.Refused {
			t.Errorf("before the next agent has checked it, it is %+v", m)
		}
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		if m := r.registration(); m.ID != was || m.Liveness != fleet.Alive {
			t.Errorf("after that it is %+v", m)
		}
		end()
		a, end = r.agent()
		defer end()
		r.hear(a, agentproto.Entry{Addr: address, Instance: "b", State: agentproto.Starting})
		r.hear(a, agentproto.Entry{State: agentproto.SnapshotEnd})
		if m := r.registration(); !m.Registered.Refused {
			t.Errorf("another program has its address, and it is %+v", m)
		}
	})
}

// Docker and Podman may run on one machine, and users may have a Podman of their own.
func TestAgentOfAnotherEngineEndsNothing(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, end := r.agent()
		defer end()
		r.hear(a, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		other, endOther := r.through(nil, "podman")
		defer endOther()
		r.hear(other, agentproto.Entry{State: agentproto.SnapshotEnd})
		if m := r.registration(); m.Liveness != fleet.Alive {
			t.Errorf("the other one has nothing, and this one is %+v", m)
		}
	})
}

// A container in its machine's network may claim the port of another program. It may also get the port of a crashed
// program whose lease has not expired.
func TestDrainOfAContainerKeepsAnotherRegistrationAtItsAddressAndWarns(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, end := r.agent()
		defer end()
		c, err := a.toRequest(r.entry(agentproto.Running, "a"))
		if err != nil {
			t.Fatal(err)
		}
		c.Names, c.ViaAgent, c.Instance = nil, false, "another" // which has registered by itself
		if _, _, err := r.store.Put(c); err != nil {
			t.Fatal(err)
		}
		r.hear(a, r.entry(agentproto.Draining, "a"))
		warning := "another registration keeps " + address.String() + " in service, so clients may still send requests to it"
		r.hears(agentproto.Reply{Instance: "a", Drained: true, Warning: warning})
		if m := r.registration(); m.Endpoint.Health != fleet.Healthy {
			t.Errorf("it is %+v", m)
		}
	})
}

// A server that was paused, or a network that was, may bring lines late.
func TestWhatAnAgentSaidInAnEarlierSessionChangesNothing(t *testing.T) {
	withFixture(t, func(r *fixture) {
		first, endFirst := r.agent()
		defer endFirst()
		r.hear(first, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		second, endSecond := r.agent()
		defer endSecond()
		r.hear(second, r.entry(agentproto.Running, "a"))
		r.hears(agentproto.Reply{Instance: "a", Served: true})
		if err := first.handleEntry(agentproto.Entry{State: agentproto.Exited, Addr: address, Instance: "a"}); err == nil {
			t.Error("the first session goes on beside the second one")
		}

		// The second one is at another server, from which this one has heard.
		late := r.newAgent(r.Context(), machine, "docker", 1, r)
		for _, e := range []agentproto.Entry{{State: agentproto.SnapshotEnd}, {State: agentproto.Exited, Addr: address, Instance: "a"}, r.entry(agentproto.Draining, "a"), r.entry(agentproto.Running, "b")} {
			if err := late.handleEntry(e); err == nil {
				t.Errorf("it is heard that %s %s", e.Instance, e.State)
			}
			late.work.Wait()
			if said := <-r.said; said.Session != second.session {
				t.Errorf("the agent hears %+v", said)
			}
		}
		if m := r.registration(); m.Liveness != fleet.Alive {
			t.Errorf("it is %+v", m)
		}
	})
}

// A server that is cut off from an agent still has its earlier session, and learns of exits from the agent's new server.
func TestEarlierSessionOfAnAgentRevivesNoRegistration(t *testing.T) {
	for name, observation := range map[string]regstore.Observation{"exited": regstore.ProcessExited, "overdue": regstore.AgentAbsent} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(r *fixture) {
				earlier, end := r.agent()
				defer end()
				r.hear(earlier, r.entry(agentproto.Running, "a"))
				r.hears(agentproto.Reply{Instance: "a", Served: true})
				endpoint := earlier.releaseAll()[0]
				moved, err := earlier.toRequest(r.entry(agentproto.Running, "a"))
				if err != nil {
					r.Fatal(err)
				}
				moved.Session++
				if _, _, err := r.store.Put(moved); err != nil {
					r.Fatal(err)
				}
				r.store.Observe(endpoint, regstore.AnyRevision, observation)

				earlier.onPortRefused(endpoint)
				earlier.handleRecovery()
				time.Sleep(time.Second)
				if m := r.registration(); m.Liveness == fleet.Alive {
					r.Errorf("the registration is alive again: %+v", m)
				}
			})
		})
	}
}
