package client

// Load is the traffic to a host, as reported by xDS clients.
type Load struct {
	Requests float64 `json:"requests_per_second"` // Completed requests.
	Failed   float64 `json:"failed_per_second"`   // Those that got a 5xx response or no connection.
	InFlight uint64  `json:"in_flight"`
}

// ServiceLoad is the traffic to a service, as reported by xDS clients.
type ServiceLoad struct {
	Load

	Clients int `json:"clients"` // The number of reporting clients.
	// Reported by gRPC clients, which count per locality instead of per host.
	Localities []LocalityLoad `json:"localities,omitempty"`
}

// LocalityLoad is the traffic to one region and zone, as reported by gRPC clients.
type LocalityLoad struct {
	Region string `json:"region,omitempty"`
	AZ     string `json:"az,omitempty"`

	Load
}

// ClientLoad is the traffic that one xDS client reports.
type ClientLoad struct {
	Node    string `json:"node"`
	Machine string `json:"machine,omitempty"` // See Follower.Machine.
	Region  string `json:"region,omitempty"`
	AZ      string `json:"az,omitempty"`

	Load
}
