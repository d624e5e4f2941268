package sim

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// registrant is a process that registers an application: the application itself, a registrar, or an instance that
// shares the application's port as a worker of gunicorn does. It ends with the application, but can also end alone.
type registrant struct {
	number  int
	process *process

	registration *upstream.Registration // Nil unless it is a member of the gossip pool.
	closing      chan struct{}          // Holds a value while the registration is being closed.

	// registering is cancelled when it stops renewing its HTTP registration.
	registering     context.Context
	stopRegistering context.CancelFunc
	isRegistered    bool // A server has acknowledged one of its HTTP requests.
}

func (w *world) newRegistrant(a *app, p *process) *registrant {
	w.lastRegistrant++
	r := &registrant{number: w.lastRegistrant, process: p}
	r.registering, r.stopRegistering = context.WithCancel(p.ctx)
	a.registrants = append(a.registrants, r)
	return r
}

// startRegistrant starts a separate process that registers an application.
func (w *world) startRegistrant(a *app) *registrant {
	r := w.newRegistrant(a, w.newProcess(a.machine, fmt.Sprintf("%s #%d", a, len(a.registrants)+1)))
	switch a.kind {
	case withRegistrar:
		w.joinPool(a, r, nil)
	case throughConsul:
		w.spawn(func() { w.keepConsulCheckPassing(a, r) })
	default:
		w.spawn(func() { w.keepRegistered(a, r) })
	}
	return r
}

// joinPool makes r a member of the gossip pool. A registrar has no listener.
func (w *world) joinPool(a *app, r *registrant, lis net.Listener) {
	settings := w.settings(a.machine)
	service := upstream.Service{Name: a.service, Tags: map[string]string{"version": a.version}}
	opts := []upstream.Option{
		upstream.WithHealthPath(healthPath),
		upstream.WithHTTPSettings(fleet.HTTPSettings{ForwardAuth: a.forwardAuth}),
		upstream.WithSeeds(w.gossipSeeds(nil)...),
		upstream.WithGossip(a.machine.at(uint16(20000 + r.number))),
		upstream.WithKeyFile(settings.Get("gossip-key-file")),
		upstream.WithEDSKeyFile(settings.Get("eds-pub")),
		upstream.WithLogger(r.process.logger),
	}
	var err error
	if a.kind == withRegistrar {
		r.registration, err = upstream.RegisterEndpoint(r.process.ctx, a.addr, service, opts...)
	} else {
		r.registration, err = upstream.Register(r.process.ctx, lis, service, opts...)
	}
	w.must(err)
	r.closing = make(chan struct{}, 1)
	w.goroutines.Go(func() {
		<-r.process.ctx.Done()
		r.closeRegistration()
	})
}

// closeRegistration lets one caller at a time into Close. A second one would wait on a mutex there, which stops the
// virtual clock that the first one needs.
func (r *registrant) closeRegistration() {
	r.closing <- struct{}{}
	defer func() { <-r.closing }()
	_ = r.registration.Close()
}

// addRegistrar gives an application a new registrar. The previous one is killed first, or else keeps running.
func (w *world) addRegistrar(a *app, killsPrevious bool, pause time.Duration) {
	a.isChanging = true
	defer func() { a.isChanging = false }()
	if killsPrevious {
		w.tracef("the registrar of %s is killed", a)
		a.isSteady = a.isSteady && !w.isRegistrationDisturbed(a)
		a.registrant.process.kill()
	}
	w.sleep(pause)
	if a.isRunning() {
		w.tracef("another registrar starts for %s", a)
		a.registrant = w.startRegistrant(a)
	}
}

// silentInstanceTime is how long an instance that renews its registration can be dead without rollcall knowing
// (docs/http-registration.md).
const silentInstanceTime = 40 * time.Second

// reloadApp starts a second instance at an application's address, and lets both run for the overlap. Then either the
// old instance deregisters, or the new one crashes. It reports whether the new instance has taken over.
func (w *world) reloadApp(a *app, overlap time.Duration, crashes bool) (hasWorked bool) {
	w.tracef("%s reloads", a)
	a.isChanging = true
	defer func() { a.isChanging = false }()
	old, next := a.registrant, w.startRegistrant(a)
	w.sleep(overlap)
	hasWorked = next.isRegistered && !crashes
	isDisturbed := w.isRegistrationDisturbed(a)
	if hasWorked {
		a.isSteady = a.isSteady && !isDisturbed
		a.registrant = next
		w.sendDeregistration(a, old)
		old.process.kill()
	} else {
		w.tracef("the new instance of %s crashes", a)
		next.process.kill()
	}
	switch {
	case isDisturbed:
		// The instances may have used different servers, or their server may have missed the exit
		// (docs/http-registration.md).
		a.deadInstanceHiddenUntil = time.Now().Add(recoveryLimit)
	case !hasWorked && a.kind != holding:
		a.deadInstanceHiddenUntil = time.Now().Add(silentInstanceTime)
	}
	return hasWorked
}

// isRegistrationDisturbed reports whether a fault of this round can come between an application and a server.
func (w *world) isRegistrationDisturbed(a *app) bool {
	return slices.ContainsFunc(w.round.faults, func(f *fault) bool {
		affectsServer := slices.ContainsFunc(f.victims, func(m *machine) bool { return m.server != nil })
		return f.affects(a.machine) || (affectsServer && f.recovery > 0)
	})
}
