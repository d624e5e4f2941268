package e2e

// watchedPair is a fleet whose verdict is read with `rollcall status` at both of its EDS servers.
type watchedPair struct{ *serverPair }

// awaitServed waits until a service has n endpoints in service at both servers.
func (p watchedPair) awaitServed(service string, n int) {
	p.t.Helper()
	for _, api := range p.api {
		p.eventually("the number of endpoints in service", hasServedCount(api, service, n))
	}
}
