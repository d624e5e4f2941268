package scenarios

import (
	"context"
	"fmt"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// victimPort is a port on an upstream's host that no member has registered.
const victimPort = "5432"

// StartImpostors starts two members on the given host that try to register a port of victimHost. One advertises its
// real gossip address, and the other also claims a gossip address on victimHost. It waits until the EDS server has
// rejected both.
func (m *Machines) StartImpostors(ctx context.Context, host, victimHost int) error {
	target := m.Net.Addr(victimHost)
	common := []string{"register", "--service", "myservice",
		"--address", target + ":" + victimPort, "--health", "exec:true",
		"--join", m.Net.Addr(0) + ":7946", "--insecure"}
	for name, extraFlags := range map[string][]string{
		"declares":   {"--gossip", m.Net.Addr(host) + ":17946"},
		"advertises": {"--gossip", m.Net.Addr(host) + ":17947", "--advertise", target + ":17947"},
	} {
		if _, err := m.startRollcall(host, name, append(common[:len(common):len(common)], extraFlags...)...); err != nil {
			return err
		}
	}
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		reasons, err := m.rejectionReasons(ctx)
		if err != nil {
			return err
		}
		all := strings.Join(reasons, "\n")
		if !strings.Contains(all, "--allow-address "+target) || !strings.Contains(all, "has not answered") {
			return fmt.Errorf("the impostors are not refused: %q", reasons)
		}
		return nil
	})
}

// rejectionReasons returns the reason for each member that the EDS server has quarantined.
func (m *Machines) rejectionReasons(ctx context.Context) ([]string, error) {
	var got struct {
		Members []struct{ Quarantine string }
	}
	if err := m.API.Get(ctx, "/members", &got); err != nil {
		return nil, err
	}
	var reasons []string
	for _, member := range got.Members {
		if member.Quarantine != "" {
			reasons = append(reasons, member.Quarantine)
		}
	}
	return reasons, nil
}
