package aperture

// minClientsPerEndpoint is the number of clients from a Population that each endpoint should have.
const leastClients = 20

// Population is a set of clients that together must cover all endpoints of a service. The fewer clients there are, the
// larger each part has to be. Each EDS server counts only its own clients, which is safe because the clients of other
// servers can only add coverage. The zero value is empty.
type Crowd struct {
	same    map[Client]int // Number of clients with each identity.
	all     int
	squares int // Sum of the squares of counts.
	size    int // The part size that PartSize chose last.
}

// Join adds a client.
func (c *Crowd) Join(client Client) {
	if c.same == nil {
		c.same = make(map[Client]int)
	}
	c.all, c.squares = c.all+1, c.squares+2*c.same[client]+1
	c.same[client]++
}

// Leave removes a client that has joined, and reports whether it was the last.
func (c *Crowd) Leave(client Client) (last bool) {
	c.same[client]--
	c.all, c.squares = c.all-1, c.squares-2*c.same[client]-1
	if c.same[client] == 0 {
		delete(c.same, client)
	}
	return c.all == 0
}

// PartSize returns how many endpoints each client should get, which is at least minSize, or 0 if clients need all
// endpoints. Changing the size affects every client, so it moves in large steps and has hysteresis: it shrinks only if
// the smaller size would still suffice with 1/16 fewer clients.
func (c *Crowd) Size(least, endpoints int) int {
	// Clients with the same identity get the same part, so they count for less.
	clients := c.all * c.all / max(1, c.squares)
	needed, ample := enough(least, endpoints, clients), enough(least, endpoints, clients*15/16)
	size := needed
	for size < min(c.size, ample) {
		size = larger(size)
	}
	if c.size = size; size >= endpoints {
		return 0
	}
	return size
}

func larger(size int) int { return size + (size+1)/2 }

// sufficientSize returns the first step, starting at minSize, that gives each endpoint minClientsPerEndpoint clients.
// The number of clients per endpoint is binomially distributed. Its mean must be four standard deviations above the
// minimum, which leaves fewer than one endpoint in 100,000 below it.
func enough(least, endpoints, clients int) int {
	size := least
	for ; size < endpoints; size = larger(size) {
		n, k, of := int64(clients), int64(size), int64(endpoints)
		// Both this margin and the deviation are multiplied by total, to stay in integers.
		above := n*k - leastClients*of
		if above > 0 && above >= 16*n*k*(of-k)/above {
			break
		}
	}
	return size
}
