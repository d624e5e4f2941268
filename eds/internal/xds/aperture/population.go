package aperture

// minClientsPerEndpoint is the number of clients from a Population that each endpoint should have.
const minClientsPerEndpoint = 20

// Population is a set of clients that together must cover all endpoints of a service, although each client receives
// only a subset of them, called its part. The fewer clients there are, the larger each part has to be. Each EDS server
// counts only its own clients, which is safe because the clients of other servers can only add coverage. The zero value
// is empty.
type Population struct {
	counts       map[Client]int // Number of clients with each identity.
	total        int
	sumOfSquares int // Sum of the squares of counts.
	lastSize     int // The part size that PartSize chose last.
}

// Join adds a client.
func (p *Population) Join(client Client) {
	if p.counts == nil {
		p.counts = make(map[Client]int)
	}
	p.total, p.sumOfSquares = p.total+1, p.sumOfSquares+2*p.counts[client]+1
	p.counts[client]++
}

// Leave removes a client that has joined, and reports whether the population is now empty.
func (p *Population) Leave(client Client) (nowEmpty bool) {
	p.counts[client]--
	p.total, p.sumOfSquares = p.total-1, p.sumOfSquares-2*p.counts[client]-1
	if p.counts[client] == 0 {
		delete(p.counts, client)
	}
	return p.total == 0
}

// PartSize returns how many endpoints each client should get, which is at least minSize, or 0 if clients need all
// endpoints. Changing the size affects every client, so it moves in large steps and has hysteresis: it shrinks only if
// the smaller size would still suffice with 1/16 fewer clients.
func (p *Population) PartSize(minSize, endpoints int) int {
	// Clients with the same identity get the same part, so they count for less. This formula yields n for n distinct
	// clients, and 1 for n identical clients.
	clients := p.total * p.total / max(1, p.sumOfSquares)
	needed, ample := sufficientSize(minSize, endpoints, clients), sufficientSize(minSize, endpoints, clients*15/16)
	// Grow to needed at once, but shrink from the last size only as far as ample.
	size := needed
	for size < min(p.lastSize, ample) {
		size = nextSize(size)
	}
	p.lastSize = size
	if size >= endpoints {
		return 0
	}
	return size
}

func nextSize(size int) int { return size + (size+1)/2 }

// sufficientSize returns the first step, starting at minSize, that gives each endpoint minClientsPerEndpoint clients.
// The number of clients per endpoint is binomially distributed. Its mean must be four standard deviations above the
// minimum, which leaves fewer than one endpoint in 100,000 below it.
func sufficientSize(minSize, endpoints, clients int) int {
	size := minSize
	for ; size < endpoints; size = nextSize(size) {
		n, k, total := int64(clients), int64(size), int64(endpoints)
		// Both this margin and the deviation are multiplied by total, to stay in integers.
		margin := n*k - minClientsPerEndpoint*total
		// This compares the squares: margin² ≥ 4² × variance, where the scaled variance is n × k × (total-k).
		if margin > 0 && margin >= 16*n*k*(total-k)/margin {
			break
		}
	}
	return size
}
