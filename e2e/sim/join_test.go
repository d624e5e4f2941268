package sim

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// join invites a machine from the first server's machine, and redeems the invitation. No fault may be active.
func (w *world) join(m *machine) {
	founder := w.servers[0]
	inviter := w.newProcess(founder.machine, "rollcall invite")
	defer inviter.kill()
	invite := client.Invite{Role: string(m.role)}
	header := make(http.Header)
	if m.role == joinclient.EDS {
		authority, err := founder.machine.dir.Authority()
		w.must(err)
		invite.From = m.addr.String()
		invite.Authority = string(authority)
		proof, err := invite.AuthorityProof()
		w.must(err)
		header.Set(client.AuthorityProofHeader, proof)
	}
	var invitation client.Invitation
	err := w.call(inviter, request{
		server: founder, method: http.MethodPost, path: "/invitations", header: header, body: invite, into: &invitation,
	})
	if err == nil {
		joiner := w.newProcess(m, "rollcall join")
		defer joiner.kill()
		opts := joinclient.Options{Server: invitation.Server, Token: invitation.Token, Name: m.name}
		w.blocking(func() { _, err = m.dir.Join(joiner.ctx, opts) })
	}
	w.must(err)
	w.tracef("%s has joined", m.name)
}

// startRenewing keeps the machine's keys current, as its long-running rollcall processes do.
func (w *world) startRenewing(m *machine) {
	w.runProcess(m, m.name+" renewal", func(p *process) {
		w.blocking(func() {
			stop := m.dir.StartRenewingOn(hostos.From(p.ctx), p.logger)
			<-p.ctx.Done()
			stop()
		})
	})
}

// settings returns what the machine saved when it joined. It is empty if the fleet has no CA.
func (w *world) settings(m *machine) joinclient.Settings {
	if !w.hasCA {
		return nil
	}
	settings, err := m.dir.Settings()
	w.must(err)
	return settings
}

// tlsConfig returns the configuration with the machine's certificate, or nil if the fleet has no CA.
func (w *world) tlsConfig(m *machine) *tls.Config {
	settings := w.settings(m)
	config, err := certs.Client(certs.Files{PeerCA: settings.Get("ca"), Cert: settings.Get("cert"), Key: settings.Get("key")})
	w.must(err)
	return config
}

// revoke repeats the revocation of a machine until a server has acknowledged it.
func (w *world) revoke(m *machine) {
	m.isRevoked = true
	const limit = 5 * time.Minute // Every fault of a round ends well before this.
	for began := time.Now(); !w.hasStopped; {
		name := w.settings(m).Get("name")
		err := w.deleteMachine(name)
		if status, _ := errors.AsType[statusError](err); status.code == http.StatusConflict {
			err = w.revokeEachKey(name)
		}
		w.lockOutEndsAt = time.Now().Add(maxRotationTime + agentReconnectLimit)
		w.tracef("the operator revokes %s: %s", m.name, outcome(err))
		if err == nil {
			return
		}
		if time.Since(began) > limit {
			w.report(violation{invariant: fleetConverges, text: fmt.Sprintf("%s cannot be revoked: %v", m.name, err)})
		}
		w.sleep(5 * time.Second)
	}
}

// deleteMachine revokes a machine by its name or key. A server that may have lost revocations accepts no change from the
// operator's machine, and its error says to repeat them on its own machine.
func (w *world) deleteMachine(id string) error {
	r := request{method: http.MethodDelete, path: "/machines/" + id}
	s, err := w.operate(r)
	if status, _ := errors.AsType[statusError](err); status.code != http.StatusServiceUnavailable || !w.hasEverLostAll {
		return err
	}
	command := w.newProcess(s.machine, "rollcall")
	defer command.kill()
	r.server = s
	return w.call(command, r)
}

// revokeEachKey revokes every machine with this name. There are several if a restore has brought back a key that the
// machine had before it was revoked and joined again.
func (w *world) revokeEachKey(name string) error {
	var list struct{ Machines []client.Machine }
	if _, err := w.operate(request{method: http.MethodGet, path: "/machines", into: &list}); err != nil {
		return err
	}
	for _, m := range list.Machines {
		if m.Name != name || m.Revoked != nil {
			continue
		}
		if err := w.deleteMachine(m.Key); err != nil {
			return err
		}
	}
	return nil
}

// readmit lets a revoked machine join again with a new key.
func (w *world) readmit(m *machine) {
	for _, p := range m.processes {
		p.kill()
	}
	w.must(m.dir.Leave())
	w.join(m)
	m.isRevoked = false
	w.boot(m, 0)
}
