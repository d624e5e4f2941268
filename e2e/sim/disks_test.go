package sim

import (
	"net/http"
	"slices"
	"time"
)

// write says where an acknowledged request is certain to be stored.
type write struct {
	// holders starts with the server that acknowledged the request, because the others get it asynchronously. It is all
	// servers once the fleet has converged, and is empty if no server is certain to have it.
	holders []*server
	at      time.Time
}

// newWrite records a request that was acknowledged just now. by is nil if an agent chose the server. isDoubtful is set
// if the response does not promise that the request was stored, for example because it has a warning.
func (w *world) newWrite(by *server, isDoubtful bool) write {
	if by == nil || isDoubtful {
		return write{at: time.Now()}
	}
	return write{holders: []*server{by}, at: time.Now()}
}

// forget removes a holder, and reports whether it was the last one.
func (wr *write) forget(s *server) bool {
	wr.holders = slices.DeleteFunc(slices.Clone(wr.holders), func(holder *server) bool { return holder == s })
	return len(wr.holders) == 0
}

// loseDisk gives a server that is not running an empty data directory, and lowers the expectations accordingly.
func (w *world) loseDisk(s *server) {
	w.tracef("%s has lost its data", s.machine.name)
	s.dataDir = w.newDataDir()
	w.round.diskLostAt = time.Now()
	w.round.lostDisks = append(w.round.lostDisks, s)
	hasLostAll := len(w.round.lostDisks) == len(w.servers)
	w.hasEverLostAll = w.hasEverLostAll || hasLostAll
	for _, r := range w.operator.records {
		if r.write.forget(s) {
			r.possible = append(r.possible, r.settled)
		}
		if hasLostAll {
			r.possible = append(r.possible, absent)
		}
	}
	for _, a := range w.apps {
		a.write.forget(s)
	}
}

func (r *round) hasLostDiskSince(t time.Time) bool { return !r.diskLostAt.Before(t) }

// expectBackup lowers the expectations for a restore, which returns the records to the time of the backup.
func (w *world) expectBackup() {
	for _, r := range w.operator.records {
		if value, existed := w.backup.values[r]; existed {
			r.possible = append(r.possible, value)
		}
	}
}

// confirmLoss dismisses a problem that says that the revocations may be lost. As the manual asks, it does so on the
// servers' own machines, because a server that has lost its database accepts no change from an operator's machine.
func (w *world) confirmLoss(problemKind string) {
	asksForConfirmation := problemKind == "restored" || problemKind == "revocations_lost"
	if w.hasEverLostAll && asksForConfirmation {
		w.dismissAtServers(problemKind)
	}
}

// giveUpLostRoutes lets the Envoys drop the routes that no server has any more. It does nothing while a server may be
// about to get them from another, so that the problem has to end by itself then.
func (w *world) giveUpLostRoutes() {
	isLost := func(r *record) bool { return !r.write.at.IsZero() && len(r.write.holders) == 0 }
	hasLostAll := len(w.round.lostDisks) >= len(w.servers)
	if len(w.round.lostDisks) > 0 && (hasLostAll || slices.ContainsFunc(w.operator.records, isLost)) {
		w.dismissAtServers("wiped")
	}
}

func (w *world) dismissAtServers(problemKind string) {
	for _, s := range w.servers {
		command := w.newProcess(s.machine, "rollcall")
		err := w.call(command, request{server: s, method: http.MethodPost, path: "/dismissals", body: object{"kind": problemKind}})
		command.kill()
		w.tracef("the operator confirms %s on %s: %s", problemKind, s.machine.name, outcome(err))
	}
}

// repeatLostWrites does what the manual asks of users whose servers have lost data: applications that do not renew are
// deployed again, and revocations are repeated.
func (w *world) repeatLostWrites() {
	for _, a := range w.apps {
		isRenewed := a.kind != registeredOnce && !a.isStopping
		mayBeLost := !a.write.at.IsZero() && len(a.write.holders) == 0
		if mayBeLost && !isRenewed {
			w.endApp(a)
		}
	}
	for _, m := range w.machines {
		if m.isRevoked && len(w.round.lostDisks) > 0 {
			w.revoke(m)
		}
	}
}
