package sim

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

// appKind is the way in which an application registers.
type appKind string

const (
	withLibrary    appKind = "upstream"  // It uses package upstream, and so is a member of the gossip pool.
	withRegistrar  appKind = "registrar" // A member announces it on its behalf, as `rollcall register` does.
	inContainer    appKind = "container" // The machine's agent registers it.
	renewing       appKind = "renewing"  // It repeats PUT /register.
	holding        appKind = "holding"   // It keeps PUT /register?hold=true open.
	throughAgent   appKind = "relayed"   // It repeats PUT /register at its machine's agent.
	registeredOnce appKind = "once"      // A deployment script sends one PUT /register.
	throughConsul  appKind = "consul"    // It registers through Consul's API, and renews a TTL check.
)

const (
	firstAppPort = 9000
	healthPath   = "/healthz"
)

// slot is an application that a machine is meant to run, like a systemd unit.
type slot struct {
	machine *machine
	kind    appKind
	service string
	app     *app   // The latest run.
	retired []*app // Earlier runs that have deregistered but still listen.

	forwardAuth string // What every run declares: fleet.LoginRequired, or nothing.

	// The fields below are set only in the seeds with releases.
	release       string   // The version of every run.
	containerName string   // The name of every run, as with docker run --name. Empty unless the kind is inContainer.
	formerNames   []string // The container's earlier names, as NAME@MACHINE.
}

// app is one run of an application.
type app struct {
	*slot
	number    int
	addr      netip.AddrPort
	version   string // The tag by which splits divide a service.
	process   *process
	startedAt time.Time

	// registrant is the process that registers it now, and registrants has the earlier ones too. Both are nil for inContainer.
	registrant  *registrant
	registrants []*registrant
	// isChanging is set while an activity replaces its registrant. No other activity stops it meanwhile.
	isChanging bool
	// deadInstanceHiddenUntil is until when rollcall need not know that one of its instances has exited.
	deadInstanceHiddenUntil time.Time

	nextServer   int       // The server that it tries first.
	registeredAt time.Time // When a server first acknowledged a registration request.
	// delayedRequestAt is when a registration request last failed during a partition. The request may still arrive.
	delayedRequestAt time.Time
	servedAt         time.Time // When an Envoy first added it.
	// write is the latest acknowledged registration or deregistration.
	write write

	// isSteady means that the fleet had converged with this application in service, and that nothing has happened to the
	// application, its machine or its overrides since.
	isSteady       bool
	isStopping     bool
	isDeregistered bool           // A server has acknowledged the end of its registration.
	requests       map[*call]bool // The requests that it is working on.
	useAtStop      *use           // Only for inContainer: how Envoys used it when the engine stopped it.
}

func (a *app) String() string { return fmt.Sprintf("%s %s (%s)", a.service, a.addr, a.kind) }

func (k appKind) usesHTTP() bool { return k != withLibrary && k != withRegistrar && k != inContainer }

func (a *app) isRunning() bool { return a != nil && a.process.isRunning() }

// versionAt returns the version in the seeds without releases. It depends on the port, so an Envoy's assignment shows it.
func versionAt(addr netip.AddrPort) string { return strconv.Itoa(int(addr.Port() % 2)) }

func (m *machine) isPortFree(port uint16) bool {
	listens := func(a *app) bool { return a.isRunning() && a.addr.Port() == port }
	return !slices.ContainsFunc(m.slots, func(s *slot) bool {
		return listens(s.app) || slices.ContainsFunc(s.retired, listens)
	})
}

func (m *machine) lowestFreePort() uint16 {
	port := uint16(firstAppPort)
	for !m.isPortFree(port) {
		port++
	}
	return port
}

// startApp does nothing if the slot is taken, the machine is off or the port is in use.
func (w *world) startApp(s *slot, port uint16) {
	m := s.machine
	if s.app.isRunning() || m.isOff || !m.isPortFree(port) {
		return
	}
	a := &app{
		slot:       s,
		number:     len(w.apps) + 1,
		addr:       m.at(port),
		version:    cmp.Or(s.release, versionAt(m.at(port))),
		startedAt:  time.Now(),
		nextServer: m.dice.IntN(len(w.servers)),
		requests:   make(map[*call]bool),
	}
	a.process = w.newProcess(m, a.String())
	s.app = a
	w.apps = append(w.apps, a)
	w.tracef("%s starts", a)
	lis, err := a.process.net.Listen("tcp", a.addr.String())
	w.must(err)
	var handler http.Handler = w.appHandler(a)
	switch a.kind {
	case withLibrary:
		a.registrant = w.newRegistrant(a, a.process)
		w.joinPool(a, a.registrant, lis)
		handler = a.registrant.registration.Handler(handler)
	case inContainer:
		m.engine.add(a)
	default:
		a.registrant = w.startRegistrant(a)
	}
	w.serve(lis, handler)
}

// endApp ends the process at once.
func (w *world) endApp(a *app) {
	if !a.isRunning() {
		return
	}
	w.tracef("%s exits", a)
	a.process.kill()
	for _, r := range a.registrants {
		r.process.kill()
	}
	if a.kind == inContainer {
		a.machine.engine.remove(a)
	}
}

// stopApp drains an application in the way that the manual prescribes for its kind, and ends it.
func (w *world) stopApp(a *app) {
	w.tracef("%s begins to stop", a)
	a.isStopping = true
	switch a.kind {
	case withLibrary, withRegistrar:
		w.leavePool(a)
	case inContainer:
		w.stopContainer(a)
	default:
		w.deregister(a)
	}
	w.endApp(a)
}

func (w *world) leavePool(a *app) {
	r := a.registrant
	warnings := r.process.warnings.Load()
	var err error
	w.blocking(func() { err = r.registration.Drain(r.process.ctx) })
	isClean := err == nil && r.process.warnings.Load() == warnings && a.isRunning()
	w.tracef("the drain of %s ends: %s, confirmed: %t", a, outcome(err), isClean)
	if isClean {
		w.drainWasConfirmed(a, w.useOf(a))
	}
	w.blocking(r.closeRegistration)
}

// retireApp deregisters an application but leaves its port open, so that only the deregistration keeps requests away.
func (w *world) retireApp(a *app) {
	w.tracef("%s deregisters, and keeps running", a)
	a.isStopping = true
	// If it has never registered, its port keeps a dead predecessor's health check passing, as the manual says.
	if !w.deregister(a) || a.registeredAt.IsZero() {
		w.endApp(a)
		return
	}
	if a.slot.app == a {
		a.slot.app = nil
		a.retired = append(a.retired, a)
	}
}
