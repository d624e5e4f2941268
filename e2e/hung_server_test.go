package e2e

import (
	"context"
	"fmt"
)

// fedBy returns which of the two EDS servers Envoy is connected to.
func (p *serverPair) fedBy() int {
	p.t.Helper()
	server := -1
	p.eventually("a server that Envoy follows", func(ctx context.Context) error {
		for i, api := range p.api {
			var clients struct{ Clients []struct{ Node string } }
			if err := api.Get(ctx, "/clients", &clients); err == nil && len(clients.Clients) > 0 {
				server = i
				return nil
			}
		}
		return fmt.Errorf("no server has a client")
	})
	return server
}
