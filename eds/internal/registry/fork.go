package registry

import "maps"

// Fork returns a copy of r that makes the same decisions for the same Input and may be used by another goroutine. The
// copy has r's state but not its index. Its first Decide rebuilds the index, so that r's goroutine does not pay for
// copying it.
func (r *Registry) Fork() *Registry {
	f := *r
	f.index, f.memories = newIndex(), make(map[string]*memory, len(r.memories))
	for service, m := range r.memories {
		f.memories[service] = &memory{guard: m.guard, silents: m.silents, damped: m.damped.clone(), doubts: m.doubts}
	}
	return &f
}

func (ds damped) clone() damped {
	values := make([]damping, 0, len(ds)) // One allocation holds all the values.
	copied := maps.Clone(ds)
	for addr, d := range ds {
		values = append(values, *d)
		copied[addr] = &values[len(values)-1]
	}
	return copied
}
