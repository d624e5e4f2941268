package registry

import "time"

// updateIsolation records whether this server is isolated, which means that it reaches no endpoint at all. The fault is
// then more likely in its own network than in every endpoint, so it removes no endpoint for silence (for failing to
// answer).
//
// Its observations are also unreliable just after an isolation ends, and after the process resumes from a pause. It
// then removes no endpoint for silence until each endpoint has had time to answer a probe, and none on the evidence of
// gossip alone until gossip has had time to recover. These are its two grace periods.
func (r *Registry) updateIsolation(in Input, services []*serviceCandidates) {
	wasIsolated := r.isolated
	r.isolated = isIsolated(in, services)
	// While all endpoints time out, it takes many timeouts to declare one silent, so the network can heal before this
	// server counts as isolated. A probe that was lost just before the recovery could then remove a healthy endpoint.
	anyAnswered, anyTimedOut := surveyLastProbes(services)
	if r.onlyTimeouts && anyAnswered {
		r.startSilenceGrace(in.Now)
	}
	r.onlyTimeouts = anyTimedOut

	since := in.ResumedAt
	if wasIsolated && !r.isolated {
		since = in.Now
	}
	if since.IsZero() {
		return
	}
	r.startSilenceGrace(since)
	if t := since.Add(gossipRecoveryTime); t.After(r.gossipGraceUntil) {
		r.gossipGraceUntil = t
	}
}

// startSilenceGrace keeps timeouts from removing any endpoint for one round of probes after since.
func (r *Registry) startSilenceGrace(since time.Time) {
	if t := since.Add(r.opts.ProbeRound); t.After(r.silenceGraceUntil) {
		r.silenceGraceUntil = t
	}
}

// surveyLastProbes reports whether any endpoint answered its last probe and, if none did, whether any timed out.
func surveyLastProbes(services []*serviceCandidates) (anyAnswered, anyTimedOut bool) {
	for _, svc := range services {
		for _, cand := range svc.ranked {
			if cand.proposal.answered {
				return true, false
			}
			anyTimedOut = anyTimedOut || cand.proposal.timedOut
		}
	}
	return false, anyTimedOut
}

// isIsolated reports whether at least one endpoint has stopped answering and no endpoint answers. Gossip's view of
// unprobed endpoints is only used if no endpoint is probed, because gossip is slow to notice that all members are
// unreachable.
func isIsolated(in Input, services []*serviceCandidates) bool {
	numSilent, numProbed, aliveInGossip := 0, 0, 0
	for _, svc := range services {
		for _, cand := range svc.ranked {
			// The proposal is what the endpoint's own probes and gossip state say about it. cand.silence is set if the
			// endpoint has stopped answering, and reasonNone means that there is no evidence against it.
			switch p := &cand.proposal; {
			case p.answered:
				return false
			case p.reason == reasonHanging: // Its gossip port still answers.
			case cand.silence != nil:
				if !cand.silence.canHold(in.Now) {
					continue // The endpoint was removed before this incident.
				}
				numSilent++
				if p.probed {
					numProbed++
				}
			case p.reason == reasonNone && p.probed:
				numProbed++
			case p.reason == reasonNone && cand.alive:
				aliveInGossip++
			}
		}
	}
	return numSilent > 0 && (numProbed > 0 || aliveInGossip == 0)
}
