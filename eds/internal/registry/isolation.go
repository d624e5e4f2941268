package registry

// updateIsolation records whether this server is isolated, which means that it reaches no endpoint at all. The fault is
// then more likely in its own network than in every endpoint, so it removes no endpoint for silence (for failing to
// answer).
//
// Its observations are also unreliable just after an isolation ends, and after the process resumes from a pause. It
// then removes no endpoint for silence until each endpoint has had time to answer a probe, and distrusts gossip until
// gossip has had time to recover.
func (r *Registry) updateIsolation(in Input, services []*serviceCandidates) {
	wasIsolated := r.isolated
	r.isolated = isIsolated(in, services)
	since := in.ResumedAt
	if wasIsolated && !r.isolated {
		since = in.Now
	}
	if since.IsZero() {
		return
	}
	if t := since.Add(r.opts.ProbeRound); t.After(r.distrustSilenceUntil) {
		r.distrustSilenceUntil = t
	}
	if t := since.Add(gossipRecoveryTime); t.After(r.distrustGossipUntil) {
		r.distrustGossipUntil = t
	}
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
