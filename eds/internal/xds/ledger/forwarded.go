package ledger

// ForwardedServices returns the services to which connected clients forward TCP connections, in any order and with
// repetitions. It costs far less than Clients.
func (l *Ledger) ForwardedServices() (services []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.streams {
		if names := c.TCPServices.Load(); names != nil {
			services = append(services, *names...)
		}
	}
	return services
}
