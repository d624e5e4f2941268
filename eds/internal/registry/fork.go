package registry

import "maps"

// Fork returns a copy of the Registry that makes the same decisions for the same Input, and may be used by another
// goroutine, for example to preview a change. It copies the guard, damping and outlier state, but not the index of
// candidates. The copy's first Decide rebuilds the index, so that the decision loop does not pay for copying it.
func (r *Registry) Fork() *Registry {
	f := *r
	f.index, f.states = newIndex(), make(map[string]*serviceState, len(r.states))
	for service, state := range r.states {
		f.states[service] = &serviceState{
			guard:    state.guard,
			silences: state.silences,
			damping:  state.damping.clone(),
			outliers: state.outliers,
		}
	}
	return &f
}

func (ds dampingTable) clone() dampingTable {
	values := make([]dampingState, 0, len(ds)) // One allocation holds all the values.
	copied := maps.Clone(ds)
	for addr, d := range ds {
		values = append(values, *d)
		copied[addr] = &values[len(values)-1]
	}
	return copied
}
