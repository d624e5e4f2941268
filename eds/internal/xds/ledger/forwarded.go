package ledger

// SetTCPServices sets the TCPServices of an open stream.
func (l *Ledger) SetTCPServices(c *Account, services []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.TCPServices.Store(&services)
	if _, isOpen := l.streams[c]; isOpen && len(services) > 0 {
		l.forwarding[c] = struct{}{}
	}
}

// ForwardedServices returns the TCPServices of all streams, with duplicates. It visits no other client.
func (l *Ledger) ForwardedServices() (services []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.forwarding {
		services = append(services, *c.TCPServices.Load()...)
	}
	return services
}
