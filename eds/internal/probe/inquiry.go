package probe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// minOpenTime is how long a port must keep a connection open to count as open. A dying process closes its ports one
// after another.
const minOpenTime = 20 * time.Millisecond

// maxPortAttempts is how many times a port that accepts and then closes a connection is tried.
const maxPortAttempts = 3

// The timeout for a challenge is twice the endpoint's handshake time or slowest response, within these limits.
// Handshakes alone are not enough, because the kernel still completes them promptly for a process that is starved of
// CPU.
const (
	minChallengeTimeout = 50 * time.Millisecond
	maxChallengeTimeout = 250 * time.Millisecond
)

// maxUDPWait is the longest wait for an ICMP "port unreachable" after a UDP packet. The first wait is one millisecond,
// and each later one doubles.
const maxUDPWait = 32 * time.Millisecond

// witness is an independent source of evidence that an inquiry consults.
type witness int

const (
	witnessPing           witness = iota // Pings over gossip, after timeouts.
	witnessTCP                           // A TCP connection to the gossip port, after a refused connection.
	witnessUDP                           // A UDP packet to the gossip port.
	witnessChallenge                     // A challenge over UDP that only the process itself can answer.
	witnessChallengeTimer                // A timer that fires when the answer to the challenge is overdue.
	witnessHost                          // Any sign of life from the endpoint's host.
)

// inquiry is a round of concurrent queries to witnesses, which cross-checks a failed probe. It tells a fault of the
// process from a fault of the network, by trying other paths to the same process. A watcher has at most one at a time.
// There are three kinds: after a refused connection (investigateRefusal), after timeouts (investigateTimeout), and
// after an overdue response (searchHost).
//
// The witnesses concern the endpoint's member, the process that takes part in gossip. For a third-party application,
// which does not use rollcall's library, that member is a separate process called its registrar. In modeMemberStream,
// the failed probe did not go to the endpoint's own port. It used a stream to the member's gossip port, on which the
// member reports the endpoint's health.
type inquiry struct {
	ctx     context.Context
	cancel  context.CancelFunc
	kind    eventKind // Which of the three kinds this is, given as the event that delivers its results.
	since   time.Time
	results refusalEvidence // The results so far. Only used for eventRefusalWitness.
	isRetry bool            // This inquiry repeats one whose results were outdated by the time it finished.

	// Only used for eventHostResult.
	lastAttemptAt time.Time // The last attempt that leaves time for an answer.
	firstResponse *firstResponse
}

// startInquiry cancels the current inquiry, if any, and starts a new one.
func (w *watcher) startInquiry(kind eventKind) {
	w.cancelInquiry()
	ctx, cancel := context.WithCancel(w.loop.ctx)
	w.inquiry = &inquiry{
		ctx:    ctx,
		cancel: cancel,
		kind:   kind,
		since:  time.Now(),
	}
}

// askWitness runs the ask function in the background, and delivers its result to the loop as an event.
func (w *watcher) askWitness(who witness, ask func(context.Context) witnessResult) {
	q := w.inquiry
	w.loop.wg.Go(func() {
		w.loop.send(event{
			watcher: w,
			inquiry: q,
			kind:    q.kind,
			witness: who,
			result:  ask(q.ctx),
		})
	})
}

// cancelInquiry cancels the inquiry. Results that arrive later are ignored.
func (w *watcher) cancelInquiry() {
	if w.inquiry != nil {
		w.inquiry.cancel()
		w.inquiry = nil
	}
}

// investigateTimeout checks concurrently whether the member answers pings, whether its gossip port accepts connections,
// and whether it answers other members. For an endpoint without a member, it asks the other EDS servers instead.
//
//	Ping         Further evidence                                      Result
//	answered     The stream timed out, but the endpoint's port works   resultServing
//	answered     The gossip port refuses or times out                  resultNetworkFault
//	answered     The gossip port has just closed, or cannot be dialed  resultUnknown
//	answered     The gossip port works, and belongs to a registrar     resultReachable
//	answered     The gossip port works                                 resultAnswered
//	unanswered   The member answers other members                      resultNetworkFault
//	unanswered   None                                                  resultNoAnswer
func (w *watcher) investigateTimeout() {
	w.startInquiry(eventPingResult)
	usesStream := w.mode() == modeMemberStream
	w.askWitness(witnessPing, func(ctx context.Context) witnessResult {
		if w.target.Registered && w.loop.opts.ReachedByPeer != nil {
			return w.compareWithPeers(ctx)
		}
		if w.loop.opts.Ping == nil || !w.target.Gossip.IsValid() {
			return resultNoWitness
		}
		ctx, cancel := context.WithTimeout(ctx, w.loop.opts.Timeout*4/5) // Finish before the next probe times out.
		defer cancel()
		portResult, answersOthers := make(chan witnessResult, 1), make(chan bool, 1)
		w.loop.wg.Go(func() { portResult <- w.checkTCPPort(ctx, w.target.Gossip) })
		w.loop.wg.Go(func() { answersOthers <- w.loop.challengeIndirectly(ctx, *w.target) })
		if w.loop.opts.Ping(ctx, *w.target) {
			if usesStream && w.acceptsConnections(ctx) {
				return resultServing
			}
			switch result := <-portResult; {
			case result == resultNoAnswer || result == resultRefused:
				return resultNetworkFault // A running member accepts connections on this port, so the network is at fault.
			case result == resultJustClosed:
				return resultUnknown // The process has exited since it answered the ping.
			case result == resultAnswered && w.target.ThirdParty:
				return resultReachable // A live registrar says nothing about the application.
			default:
				return result // With resultUnknown, it remains open whether the network works.
			}
		}
		if <-answersOthers {
			return resultNetworkFault
		}
		return resultNoAnswer
	})
}

// compareWithPeers blames the network if another EDS server can connect to a registered endpoint and this one cannot.
// The other server's success alone proves nothing, because the kernel also accepts connections for a hung application.
func (w *watcher) compareWithPeers(ctx context.Context) witnessResult {
	ctx, cancel := context.WithTimeout(ctx, w.loop.opts.Timeout*4/5) // Finish before the next probe times out.
	defer cancel()
	target, reached := *w.target, make(chan bool, 1)
	w.loop.wg.Go(func() {
		// If this server connects at once, the delay avoids the query, which would load the other servers and a hung
		// application.
		reached <- backoff.Sleep(ctx, w.loop.opts.Timeout/10) == nil && w.loop.opts.ReachedByPeer(ctx, target)
	})
	err := healthcheck.Knock(ctx, w.loop.opts.Dial, target.Addr.String())
	if err == nil {
		return resultReachable
	}
	if classifyDialError(err) == eventUnreachable && <-reached {
		return resultNetworkFault
	}
	return resultNoWitness
}

// investigateRefusal checks concurrently whether the member's gossip port also refuses, over TCP and UDP, and whether
// its process answers a challenge from this server or from others. If the refused connection was the stream to the
// gossip port, the TCP check goes to the endpoint's own port instead.
func (w *watcher) investigateRefusal() {
	w.startInquiry(eventRefusalWitness)
	port, usesStream := w.target.Gossip, w.mode() == modeMemberStream
	switch {
	case w.target.Registered:
		// An endpoint that was registered over HTTP or by an agent has no member, and so no gossip port. Its challenge
		// goes to those that are in contact with the application in another way (see Target.Registered).
		// refusalEvidence.verdict lets the challenge decide only if the gossip port refuses too, so report that it does.
		w.askWitness(witnessTCP, func(context.Context) witnessResult { return resultRefused })
		w.askWitness(witnessChallenge, w.challenge)
		return
	case !port.IsValid():
		w.askWitness(witnessTCP, func(context.Context) witnessResult { return resultNoWitness })
		return
	}
	w.askWitness(witnessTCP, func(ctx context.Context) witnessResult {
		ctx, cancel := context.WithTimeout(ctx, w.loop.opts.Timeout)
		defer cancel()
		switch {
		case w.target.ThirdParty:
			return w.checkRegistrar(ctx)
		case usesStream:
			return w.checkServingPort(ctx, w.target.Addr)
		default:
			return w.checkTCPPort(ctx, port)
		}
	})
	w.askWitness(witnessChallenge, w.challenge)
	// The last two witnesses allow the verdict Dead before the challenge has finished. That is too hasty for a
	// third-party application, unless its registrar was seen to exit. The prober keeps no connection to such an
	// application, so there is no closed connection that would tell a crash from a firewall that rejects connections.
	hasRegistrarExited := !w.orphanedAt.IsZero()
	if w.target.ThirdParty && !hasRegistrarExited {
		return
	}
	w.askWitness(witnessUDP, func(ctx context.Context) witnessResult { return w.checkUDPPort(ctx, port) })
	challengeTimeout := min(max(minChallengeTimeout, 2*w.roundTrip, 2*w.slowest), maxChallengeTimeout)
	w.askWitness(witnessChallengeTimer, func(ctx context.Context) witnessResult {
		sleepUnlessStarved(ctx, challengeTimeout)
		return resultNoAnswer
	})
}

// sleepUnlessStarved waits for d. If the timer fires late, this process is short of CPU and responses may be waiting
// unread, so it waits again, up to five times in all.
func sleepUnlessStarved(ctx context.Context, d time.Duration) {
	for range 5 {
		due := time.Now().Add(d)
		if backoff.Sleep(ctx, d) != nil {
			return
		}
		if time.Since(due) < d/10 {
			return
		}
	}
}

// challenge checks whether the process answers a challenge, either from this server or from other members, because a
// firewall may reject UDP as well.
func (w *watcher) challenge(ctx context.Context) witnessResult {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	paths := []func(context.Context, Target) bool{w.loop.opts.Challenge, w.loop.challengeIndirectly}
	answered := make(chan bool, len(paths))
	for _, ask := range paths {
		w.loop.wg.Go(func() { answered <- ask != nil && ask(ctx, *w.target) })
	}
	for range paths {
		if <-answered {
			return resultAnswered
		}
	}
	return resultNoAnswer
}

// checkTCPPort reports how a TCP port responds to connections. It returns resultUnknown if this process lacks the
// resources to dial.
func (w *watcher) checkTCPPort(ctx context.Context, port netip.AddrPort) witnessResult {
	for i := range maxPortAttempts {
		conn, err := w.loop.opts.Dial(ctx, "tcp", port.String())
		switch {
		case err == nil:
			if staysOpen(conn) {
				return resultAnswered
			}
		case classifyDialError(err) == eventRefused:
			return refusalResult(i > 0)
		case classifyDialError(err) == eventLocalError:
			return resultUnknown
		case classifyDialError(err) == eventUnreachable:
			return resultNoAnswer
		}
	}
	return resultAnswered // The port closes each connection at once, but a dying process would be refusing by now.
}

// checkRegistrar checks whether the host of a third-party application accepts connections on its registrar's gossip
// port. If it does, no firewall is in the way, so the application itself refused the connection. The result is then
// resultNoWitness, which makes the detector believe the refusal without waiting for other witnesses. The same applies
// if this process lacks the resources to dial. Any other failure is resultRefused, which leaves the verdict to the
// challenge.
func (w *watcher) checkRegistrar(ctx context.Context) witnessResult {
	conn, err := w.loop.opts.Dial(ctx, "tcp", w.target.Gossip.String())
	switch {
	case err == nil:
		_ = conn.Close()
		return resultNoWitness
	case classifyDialError(err) == eventLocalError:
		return resultNoWitness
	default:
		return resultRefused
	}
}

// refusalResult returns the result for a refused connection. accepted is true if the port was open on an earlier
// attempt.
func refusalResult(accepted bool) witnessResult {
	if accepted {
		return resultJustClosed
	}
	return resultRefused
}

// staysOpen reports whether the peer keeps conn open for minOpenTime. It closes conn.
func staysOpen(conn net.Conn) bool {
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(minOpenTime)); err != nil {
		return false
	}
	_, err := conn.Read(make([]byte, 1))
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}

// checkUDPPort sends empty packets to a UDP port, which members of every version ignore, and reports whether the remote
// kernel answers with "port unreachable". Only a connected socket receives that error. It tries several times, because
// a dying process closes its ports one after another.
func (w *watcher) checkUDPPort(ctx context.Context, port netip.AddrPort) witnessResult {
	conn, err := w.loop.opts.Dial(ctx, "udp", port.String())
	if err != nil {
		return resultNoAnswer
	}
	defer conn.Close()
	for pause := time.Millisecond; pause <= maxUDPWait && ctx.Err() == nil; pause *= 2 {
		_, err := conn.Write(nil)
		if err == nil {
			_ = conn.SetReadDeadline(time.Now().Add(pause))
			_, err = conn.Read(make([]byte, 1))
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			return resultRefused
		}
	}
	return resultNoAnswer
}

// challengeIndirectly calls Options.ChallengeIndirectly, which uses the prober's evidence to choose reachable members
// as relays. It returns false if that option is nil.
func (p *Prober) challengeIndirectly(ctx context.Context, t Target) bool {
	return p.opts.ChallengeIndirectly != nil && p.opts.ChallengeIndirectly(ctx, t, p.Evidence)
}
