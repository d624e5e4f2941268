package xds

// SetSiteMark sets the text with which Envoys that have outside callers answer site checks. It never blocks.
func (s *Server) SetSiteMark(mark string) {
	if previous := s.feed.siteMark.Swap(&mark); previous == nil || *previous != mark {
		s.feed.siteMarkChanged.Set()
	}
}

// HasPublicEnvoy reports whether an Envoy that may serve HTTPS to outside callers gets its routes from this server.
func (s *Server) HasPublicEnvoy() bool {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	return len(s.feed.publicStreams) > 0
}

// WithholdsSiteMark reports whether this server withholds changed routes, which carry the mark, from an Envoy with outside
// callers.
func (s *Server) WithholdsSiteMark() bool {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	for subscriber := range s.feed.publicStreams {
		if subscriber.client.RoutesWithheld() != "" {
			return true
		}
	}
	return false
}

func (f *configFeed) addPublicSubscriber(s *configSubscriber) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.publicStreams[s] = struct{}{}
}

func (f *configFeed) currentSiteMark() string {
	if mark := f.siteMark.Load(); mark != nil {
		return *mark
	}
	return ""
}
