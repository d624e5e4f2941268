package override

// The load balancing policies that an operator can set for a service.
const (
	// PolicyAdaptive sends each request to the least busy of a few random endpoints. Unlike PolicyLeastRequest, it
	// follows unequal weights exactly, and does not favour an endpoint that fails its requests at once.
	PolicyAdaptive = "adaptive"
	// PolicyFullScan is like PolicyAdaptive, but compares all endpoints.
	PolicyFullScan = "full_scan"

	// These are Envoy's policies of the same name, with Envoy's default settings.
	PolicyRoundRobin   = "round_robin"
	PolicyLeastRequest = "least_request"
	PolicyRandom       = "random"
	PolicyRingHash     = "ring_hash"
	PolicyMaglev       = "maglev"
)

var policies = []string{
	PolicyAdaptive, PolicyFullScan, PolicyRoundRobin, PolicyLeastRequest, PolicyRandom, PolicyRingHash, PolicyMaglev,
}

// DefaultPolicies returns the policies that an EDS server can apply to services that have none of their own. The others
// ignore weights or depend on what a service's requests look like, so they must be chosen for each service.
func DefaultPolicies() []string {
	return []string{PolicyAdaptive, PolicyFullScan, PolicyRoundRobin, PolicyLeastRequest}
}

// EffectivePolicy returns the policy that an Envoy gets for a service, given whether a route to the service has a request
// timeout, and whether that Envoy may hold the service's requests.
//
// A full scan needs ejection. Envoy counts a timeout as a connection failure, so one slow path would eject healthy
// endpoints. Held requests would eject their own stand-in.
func EffectivePolicy(policy string, hasTimeout, mayHold bool) string {
	if policy == PolicyFullScan && (hasTimeout || mayHold) {
		return PolicyAdaptive
	}
	return policy
}

// IsAdaptivePolicy reports whether Envoy uses least request for a policy while the endpoints' weights are equal, and
// weighted round robin while they differ.
func IsAdaptivePolicy(policy string) bool {
	return policy == PolicyAdaptive || policy == PolicyFullScan
}

// IsHashingPolicy reports whether a policy sends all requests of one caller to the same endpoint.
func IsHashingPolicy(policy string) bool { return policy == PolicyRingHash || policy == PolicyMaglev }
