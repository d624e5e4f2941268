package probe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// minOpenTime is how long a port must keep a connection open to count as open. A dying process closes its ports one
// after another.
const holdFor = 20 * time.Millisecond

// maxPortAttempts is how many times a port that accepts and then closes a connection is tried.
const knocks = 3

// The timeout for a challenge is twice the endpoint's handshake time or slowest response, within these limits.
// Handshakes alone are not enough, because the kernel still completes them promptly for a process that is starved of
// CPU.
const (
	challengeLeast = 50 * time.Millisecond
	challengeMost  = 250 * time.Millisecond
)

// maxUDPWait is the longest wait for an ICMP "port unreachable" after a UDP packet. The first wait is one millisecond,
// and each later one doubles.
const unreachableWait = 32 * time.Millisecond

// witness is an independent source of evidence that an inquiry consults.
type witness int

const (
	gossipPings   witness = iota // Pings over gossip, after timeouts.
	gossipPort                   // A TCP connection to the gossip port, after a refused connection.
	datagramPort                 // A UDP packet to the gossip port.
	challenged                   // A challenge over UDP that only the process itself can answer.
	challengeTime                // A timer that fires when the answer to the challenge is overdue.
	anySign                      // Any sign of life from the endpoint's host.
)

// inquiry is a round of concurrent queries to witnesses, which cross-checks a failed probe. A watcher has at most one
// at a time.
type inquiry struct {
	ctx    context.Context
	cancel context.CancelFunc
	about  eventKind // The kind of event that delivers the results.
	since  time.Time
	heard  testimony // The results so far. Only used for eventRefusalWitness.
	again  bool      // This inquiry repeats one whose results were outdated by the time it finished.
}

// startInquiry cancels the current inquiry, if any, and starts a new one.
func (w *watcher) inquire(about eventKind) {
	w.endInquiry()
	ctx, cancel := context.WithCancel(w.loop.ctx)
	w.inquiry = &inquiry{ctx: ctx, cancel: cancel, about: about, since: time.Now()}
}

// askWitness runs ask in the background, and delivers its result to the loop as an event.
func (w *watcher) question(who witness, ask func(context.Context) word) {
	q := w.inquiry
	w.loop.wg.Go(func() {
		w.loop.send(event{watcher: w, inquiry: q, kind: q.about, witness: who, said: ask(q.ctx)})
	})
}

// endInquiry cancels the inquiry. Results that arrive later are ignored.
func (w *watcher) endInquiry() {
	if w.inquiry != nil {
		w.inquiry.cancel()
		w.inquiry = nil
	}
}

// investigateTimeout checks concurrently whether the member answers pings, whether its gossip port accepts connections,
// and whether it answers other members.
func (w *watcher) askGossip() {
	w.inquire(pinged)
	stream := w.way() == streamed
	w.question(gossipPings, func(ctx context.Context) word {
		if w.loop.opts.Ping == nil || !w.target.Gossip.IsValid() {
			return noWitness
		}
		ctx, cancel := context.WithTimeout(ctx, w.loop.opts.Timeout*4/5) // Finish before the next probe times out.
		defer cancel()
		port, elsewhere := make(chan word, 1), make(chan bool, 1)
		w.loop.wg.Go(func() { port <- w.knock(ctx, w.target.Gossip) })
		w.loop.wg.Go(func() { elsewhere <- w.loop.opts.Elsewhere != nil && w.loop.opts.Elsewhere(ctx, *w.target) })
		if w.loop.opts.Ping(ctx, *w.target) {
			if stream && w.accepts(ctx) {
				return lives
			}
			switch said := <-port; {
			case said == noAnswer || said == refuses:
				return vouched // A running member accepts connections on this port, so the network is at fault.
			case said == closes:
				return unasked // The process has exited since it answered the ping.
			case said == answers && w.target.Foreign:
				return noWitness // A live registrar says nothing about the application.
			default:
				return said // With resultUnknown, it remains open whether the network works.
			}
		}
		if <-elsewhere {
			return vouched
		}
		return noAnswer
	})
}

// investigateRefusal checks concurrently whether the member's gossip port also refuses, over TCP and UDP, and whether
// its process answers a challenge from this server or from others. If the refused connection was the stream to the
// gossip port, the TCP check goes to the endpoint's own port instead.
func (w *watcher) askWitnesses() {
	w.inquire(witnessed)
	port, stream := w.target.Gossip, w.way() == streamed
	switch {
	case w.target.Registered:
		w.question(gossipPort, func(context.Context) word { return refuses })
		w.question(challenged, w.challenge)
		return
	case !port.IsValid():
		w.question(gossipPort, func(context.Context) word { return noWitness })
		return
	}
	w.question(gossipPort, func(ctx context.Context) word {
		ctx, cancel := context.WithTimeout(ctx, w.loop.opts.Timeout)
		defer cancel()
		switch {
		case w.target.Foreign:
			return w.askRegistrar(ctx)
		case stream:
			return w.touch(ctx, w.target.Addr)
		default:
			return w.knock(ctx, port)
		}
	})
	w.question(challenged, w.challenge)
	if w.target.Foreign && w.orphaned.IsZero() {
		return // Without a persistent connection, its death cannot be told from a firewall.
	}
	w.question(datagramPort, func(ctx context.Context) word { return w.knockUDP(ctx, port) })
	overdue := min(max(challengeLeast, 2*w.roundTrip, 2*w.slowest), challengeMost)
	w.question(challengeTime, func(ctx context.Context) word {
		passes(ctx, overdue)
		return noAnswer
	})
}

// sleepUnlessStarved waits for d. If the timer fires late, this process is short of CPU and responses may be waiting
// unread, so it waits again, up to five times in all.
func passes(ctx context.Context, d time.Duration) {
	for range 5 {
		due := time.Now().Add(d)
		select {
		case <-time.After(d):
		case <-ctx.Done():
			return
		}
		if time.Since(due) < d/10 {
			return
		}
	}
}

// challenge checks whether the process answers a challenge, either from this server or from other members, because a
// firewall may reject UDP as well.
func (w *watcher) challenge(ctx context.Context) word {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ways := []func(context.Context, Target) bool{w.loop.opts.Challenge, w.loop.opts.Elsewhere}
	answered := make(chan bool, len(ways))
	for _, ask := range ways {
		w.loop.wg.Go(func() { answered <- ask != nil && ask(ctx, *w.target) })
	}
	for range ways {
		if <-answered {
			return answers
		}
	}
	return noAnswer
}

// checkTCPPort reports how a TCP port responds to connections. It returns resultUnknown if this process lacks the
// resources to dial.
func (w *watcher) knock(ctx context.Context, port netip.AddrPort) word {
	for i := range knocks {
		conn, err := w.loop.opts.Dial(ctx, "tcp", port.String())
		switch {
		case err == nil:
			if holds(conn) {
				return answers
			}
		case dialFailure(err) == refused:
			return refusal(i > 0)
		case dialFailure(err) == helpless:
			return unasked
		case dialFailure(err) == unreachable:
			return noAnswer
		}
	}
	return answers
}

// checkRegistrar checks whether the host of a third-party application accepts connections on its registrar's gossip
// port. If it does, the application itself refused the connection, and no further witness is needed.
func (w *watcher) askRegistrar(ctx context.Context) word {
	conn, err := w.loop.opts.Dial(ctx, "tcp", w.target.Gossip.String())
	switch {
	case err == nil:
		_ = conn.Close()
		return noWitness
	case dialFailure(err) == helpless:
		return noWitness
	default:
		return refuses
	}
}

func refusal(accepted bool) word {
	if accepted {
		return closes
	}
	return refuses
}

// staysOpen reports whether the peer keeps conn open for minOpenTime. It closes conn.
func holds(conn net.Conn) bool {
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(holdFor)); err != nil {
		return false
	}
	_, err := conn.Read(make([]byte, 1))
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}

// checkUDPPort sends empty packets to a UDP port, which members of every version ignore, and reports whether the remote
// kernel answers with "port unreachable". Only a connected socket receives that error. It tries several times, because
// a dying process closes its ports one after another.
func (w *watcher) knockUDP(ctx context.Context, port netip.AddrPort) word {
	conn, err := w.loop.opts.Dial(ctx, "udp", port.String())
	if err != nil {
		return noAnswer
	}
	defer conn.Close()
	for pause := time.Millisecond; pause <= unreachableWait && ctx.Err() == nil; pause *= 2 {
		_, err := conn.Write(nil)
		if err == nil {
			_ = conn.SetReadDeadline(time.Now().Add(pause))
			_, err = conn.Read(make([]byte, 1))
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			return refuses
		}
	}
	return noAnswer
}
