package status

import "github.com/rollcall-fleet/rollcall/client"

// maxAffected limits the names in a client.Affected.
const maxAffected = 100

func affectedServices(names ...string) *client.Affected {
	n := min(len(names), maxAffected)
	return &client.Affected{Services: names[:n], Omitted: len(names) - n}
}

// affectedSites returns nil if there is no host.
func affectedSites(hosts []string) *client.Affected {
	if len(hosts) == 0 {
		return nil
	}
	n := min(len(hosts), maxAffected)
	return &client.Affected{Sites: hosts[:n], Omitted: len(hosts) - n}
}
