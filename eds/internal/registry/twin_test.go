package registry

import "reflect"

// twin is a second Registry that gets the same input but rebuilds its index each time, which shows whether the
// incremental update missed a change.
type twin struct{ *Registry }

func (w twin) assertAgrees(s *script) {
	s.t.Helper()
	in := s.in
	in.ChangedEvidence = nil
	w.index = newIndex()
	snap, due := w.Decide(in)
	if !due.Equal(s.due) {
		s.t.Errorf("the next call is due at %v, but at %v after a rebuild", s.due, due)
	}
	if !reflect.DeepEqual(snap, s.snap) {
		s.t.Errorf("decided %+v\nbut after a rebuild %+v", s.snap.Services, snap.Services)
	}
}
