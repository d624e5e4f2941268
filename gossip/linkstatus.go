package gossip

import "github.com/google/uuid"

// HasLink reports whether the EDS server with this ID has a [Link] open to this member. EDS servers open one to every
// upstream that they admit, so a missing link suggests that they cannot connect to its gossip port.
func (p *Pool) HasLink(server uuid.UUID) bool { return p.links.forServer(server) != nil }
