package probe

import (
	"slices"
	"time"
)

// A health check runs the application's own code. Between two checks, the prober sends cheaper heartbeats that only
// test whether the process is running, provided that there are few enough endpoints.
const (
	heartbeats = 500 // The budget for all endpoints together.
	// minHeartbeatInterval is the shortest time between two probes. Each one wakes a process that may otherwise be
	// idle, which costs it 0.1 ms of CPU time.
	heartbeatPause = 500 * time.Millisecond
	// heartbeatBackoff is how long a process gets no heartbeats after it has closed a connection in response to one.
	heartbeatBreak = time.Minute
	// crossCheckInterval replaces minHeartbeatInterval while another endpoint of a small fleet is overdue. Before there
	// is a verdict on that endpoint, the prober needs to know whether packets to others are lost too.
	comparePause = 100 * time.Millisecond
	smallFleet   = 10
	// minRedialInterval is the shortest time between two connection attempts to a silent endpoint.
	redialPause = 200 * time.Millisecond
)

// tickInterval returns the time between two probes of any kind, including heartbeats. It normally divides the check
// interval evenly.
func (w *watcher) pause() time.Duration {
	interval, least, others := w.interval(), heartbeatPause, w.loop.crowd.others(w.place)
	switch {
	case w.forsaken() && !w.judge.gone:
		return min(max(aloneLeast, time.Since(w.orphaned)), interval)
	case w.alone && !w.judge.gone:
		return min(max(aloneLeast, time.Since(w.aloneAt)/alonePart), interval)
	case !w.way().stays() || w.judge.gone && !w.lost():
		return interval
	case w.lost():
		least = redialPause
	case others.overdue > 0 && others.all < smallFleet:
		least = comparePause
	}
	affordable := time.Duration(len(w.loop.watched)) * time.Second / heartbeats
	return interval / max(1, interval/max(least, affordable))
}

// isLost reports whether an endpoint with a persistent connection has been declared silent.
func (w *watcher) lost() bool { return w.judge.gone && w.judge.verdict == Silent && w.way().stays() }

// sendHeartbeat sends a heartbeat on a connection that has been used before. A new connection always begins with a
// health check, and none is opened only for a heartbeat.
func (w *watcher) beat(now time.Time) {
	i := slices.IndexFunc(w.lines, func(l *line) bool { return l.stands() && !l.asked && l.aged })
	if i < 0 || now.Before(w.beatless) {
		return
	}
	w.expect(now)
	w.send(w.lines[i], w.heartbeat(), true)
}

// heartbeatRequest returns a request that net/http answers by itself, so the application's handler and access log never
// see it.
func (w *watcher) heartbeat() []byte { return w.http("OPTIONS", "*", "") }

// onHeartbeat records that the process is running, whatever it responded. An endpoint that was silent must pass a
// health check before it is served again.
func (w *watcher) onHeartbeat(now time.Time) {
	w.heard(now, outcomeGood)
	if w.judge.gone {
		w.probe(now)
		return
	}
	w.judge.heard()
}

// isConnected reports whether the newest connection is established.
func (w *watcher) connected() bool { return len(w.lines) > 0 && w.lines[len(w.lines)-1].stands() }

// redial opens another connection to a silent endpoint. This finds a recovery sooner than the kernel, which only
// retransmits a SYN after a second and then backs off.
func (w *watcher) redial(now time.Time) {
	if !w.waiting {
		w.expect(now)
	}
	w.open()
}
