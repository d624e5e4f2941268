package registry

// updateIsolation records whether this server reaches any endpoint. While it reaches none, and just after a pause or
// the end of an isolation, the fault may be its own. It then removes no endpoint for silence until each one has had
// time to answer a probe, and distrusts gossip until gossip has had time to recover.
func (r *Registry) listen(in Input, services []*candidates) {
	was := r.isolated
	r.isolated = isolated(in, services)
	since := in.Woke
	if was && !r.isolated {
		since = in.Now
	}
	if since.IsZero() {
		return
	}
	if t := since.Add(r.opts.Round); t.After(r.deafUntil) {
		r.deafUntil = t
	}
	if t := since.Add(rejoin); t.After(r.distrustGossipUntil) {
		r.distrustGossipUntil = t
	}
}

// isIsolated reports whether at least one endpoint has stopped answering and no endpoint answers. Gossip's view of
// unprobed endpoints is only used if no endpoint is probed, because gossip is slow to notice that all members are
// unreachable.
func isolated(in Input, services []*candidates) bool {
	silent, probed, talking := 0, 0, 0
	for _, c := range services {
		for _, cand := range c.ranked {
			switch w := &cand.proposal; {
			case w.heard:
				return false
			case w.reason == hanging: // Its gossip port still answers.
			case cand.silent != nil:
				if !cand.silent.holdable(in.Now) {
					continue // The endpoint was removed before this incident.
				}
				silent++
				if w.tried {
					probed++
				}
			case w.reason == none && w.tried:
				probed++
			case w.reason == none && cand.alive:
				talking++
			}
		}
	}
	return silent > 0 && (probed > 0 || talking == 0)
}
