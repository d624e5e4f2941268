package e2e

import (
	"context"
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
)

// atStep waits until the i-th server gives the first group of the split so many percent.
func (p *serverPair) atStep(i int, when string, share float64) {
	p.t.Helper()
	c := mustFunc(client.New(client.Options{Servers: []string{p.at[i].HTTP}}))(p.t)
	defer c.Close()
	p.eventually(fmt.Sprintf("%v %% for the canary %s", share, when), func(ctx context.Context) error {
		s, err := c.Service(ctx, p.Service)
		switch {
		case err != nil:
			return err
		case s.Value.Split == nil && share == 0:
			return nil
		case s.Value.Split == nil || s.Value.Split.Groups[0].Share != share:
			return fmt.Errorf("server %d says %+v", i, s.Value.Split)
		}
		return nil
	})
}
