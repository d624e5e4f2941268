package sim

import (
	"net/http"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// This file holds the seeds in which copies that require a login replace open ones, and the servers then restart, lose
// their data, or return to a backup.

var logins = story{buildFleet: (*world).buildLoginFleet, playRound: (*world).playLogins, rounds: 2}

const (
	protectedService = "shop"
	loginService     = "cart"
	login            = loginService + "/check"
)

var (
	loginFaults = []string{"restore", "lost-disk", "restart", "kill"}
	// loginKinds are the kinds of application that can declare a login, and that register again by themselves.
	loginKinds = []appKind{renewing, renewing, holding, inContainer, withLibrary}
)

// buildLoginFleet creates a small fleet. Any four consecutive seeds cover one and two servers, with and without the CA.
func (w *world) buildLoginFleet() {
	w.hasCA = w.seed%4 >= 2
	for range 1 + w.seed%2 {
		w.addServer()
	}
	m := w.addMachine("web-1", 11, joinclient.Upstream)
	w.addApps(m, pick(w.plan, loginKinds), pick(w.plan, loginKinds))
	w.addEnvoy(true)
	w.addEnvoy(true)
	w.addOperator()
	w.operator.login = w.operator.add(loginRecord())
}

func (w *world) playLogins() {
	m := w.slotsOf(loginService)[0].machine
	kinds := filter(loginKinds, func(kind appKind) bool { return kind != inContainer || m.hasAgent })
	w.replaceCopies(m, "", slices.Repeat([]appKind{pick(w.plan, kinds)}, 1+w.plan.IntN(2))...)
	route := pick(w.plan, []string{protectedService, protectedService, absent})
	w.step("open the service", func() {
		w.setRecord(w.operator.login, absent, true)
		w.setRecord(w.operator.route, route, true)
	})
	w.makeBackup()
	w.replaceCopies(m, fleet.LoginRequired, slices.Repeat([]appKind{pick(w.plan, kinds)}, 1+w.plan.IntN(3))...)
	for _, names := range [][]string{{"restore"}, loginFaults} {
		if w.plan.chance(0.5) {
			w.step("set the login", func() { w.setRecord(w.operator.login, login, true) })
		}
		if w.plan.chance(0.2) {
			w.makeBackup()
		}
		w.playOneFault(names)
	}
}

// replaceCopies starts copies of protectedService that declare forwardAuth, and stops the others. The copies get ports that
// were never used, because an address from a backup that answers again is a known limit.
func (w *world) replaceCopies(m *machine, forwardAuth string, kinds ...appKind) {
	previous := w.slotsOf(protectedService)
	w.step("start copies with forward-auth="+forwardAuth, func() {
		for _, kind := range kinds {
			s := &slot{machine: m, kind: kind, service: protectedService, forwardAuth: forwardAuth}
			w.addSlot(s)
			w.startApp(s, uint16(firstAppPort+len(w.apps)))
		}
	})
	w.step("stop the other copies", func() {
		for _, s := range previous {
			w.stopApp(s.app)
			w.removeSlot(s)
		}
	})
}

// loginRecord has the forward_auth of protectedService as its value.
func loginRecord() *record {
	return &record{
		name: "the login of " + protectedService,
		request: func(value string) request {
			body := object{"forward_auth": value}
			if value == absent {
				body["forward_auth"] = nil
			}
			return request{method: http.MethodPatch, path: "/edsservice/" + protectedService + "?", body: body}
		},
		read: func(o client.Override) (string, bool) { return o.ForwardAuth, o.ForwardAuth != "" },
		isApplied: func(e *envoy, value string) bool {
			asksLoginService := slices.Contains(e.access[envoyconfig.LoginCluster(protectedService)], afterLogin)
			if value == absent {
				return !asksLoginService
			}
			return asksLoginService && len(e.assigned[protectedService]) == 0
		},
	}
}

var loginsHold = &invariant{"An endpoint that requires a login is only in a cluster whose routes all ask a login service."}

// checkLogins is called whenever an Envoy has applied an update, and before each of its requests. The service's own cluster must
// lack the endpoint whatever the routes are now, because a held request has matched its route long before.
func (w *world) checkLogins(e *envoy) {
	for _, a := range w.apps {
		if a.forwardAuth == "" || !a.isRunning() || !e.isRunning() {
			continue
		}
		if _, isListed := e.clusters[a.service][a.addr]; isListed {
			w.count("checks of the routes to an endpoint that requires a login")
		}
		if _, isListed := e.assigned[a.service][a.addr]; isListed {
			w.report(violation{invariant: loginsHold, envoy: e, app: a, text: e.String() + " has " + a.String() + " in an open cluster"})
		}
		if slices.Contains(e.access[envoyconfig.LoginCluster(a.service)], toEveryone) {
			w.report(violation{invariant: loginsHold, envoy: e, app: a, text: e.String() + " has an open route to " + a.String()})
		}
	}
}

// mayBeAbandonedName reports whether a service's endpoints may rightly move away from one of its two cluster names, because a
// login has been added or removed.
func (w *world) mayBeAbandonedName(name string) bool {
	if w.operator.login == nil || envoyconfig.ServiceOf(name) != protectedService {
		return false
	}
	slots := w.slotsOf(protectedService)
	declaresLogin := func(s *slot) bool { return s.forwardAuth != "" }
	if name == protectedService {
		return slices.ContainsFunc(slots, declaresLogin) || w.operator.login.mayBe(login)
	}
	// A server forgets a drained copy, and with it the login, shortly before that copy exits.
	keepsLogin := func(s *slot) bool { return declaresLogin(s) && (s.app == nil || !s.app.isStopping) }
	return !slices.ContainsFunc(slots, keepsLogin) && w.operator.login.mayBe(absent)
}

// lacksRequiredLogin reports whether the status may rightly say that a service is closed.
func (w *world) lacksRequiredLogin(service string) bool {
	requiresLogin := slices.ContainsFunc(w.slotsOf(service), func(s *slot) bool { return s.forwardAuth != "" })
	return requiresLogin && w.operator.login.mayBe(absent)
}
