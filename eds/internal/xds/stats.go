package xds

import "sync/atomic"

// responseStats counts the responses sent over gRPC and REST, and their bytes.
type responseStats struct{ responses, bytes atomic.Uint64 }

// add counts a response of the given size. A size of 0 means that nothing was sent.
func (s *responseStats) add(bytes int) {
	if bytes == 0 {
		return
	}
	s.responses.Add(1)
	s.bytes.Add(uint64(bytes))
}

// ResponseStats returns the number of responses that have been sent, and their total size in bytes.
func (s *Server) ResponseStats() (responses, bytes uint64) {
	return s.stats.responses.Load(), s.stats.bytes.Load()
}
