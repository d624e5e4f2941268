package registry

// RestCause says why the circuit breaker rests an endpoint.
type RestCause string

// The values of RestCause.
const (
	RequestsFail RestCause = "all requests to it fail"
	RequestsHang RestCause = "requests to it do not finish"
)

// Rest is the state of an endpoint at which no request succeeds, while the other endpoints work. The zero value means that
// nothing is wrong.
type Rest struct {
	Cause      RestCause
	IsOnTrial  bool // The rest is over, and the next requests decide.
	IsRepeated bool // The endpoint has already failed a trial.
}

// IsResting reports whether Envoys get ep as degraded, and so use it only for its sticky sessions or as a last resort.
func (ep *Endpoint) IsResting() bool { return ep.Rest.Cause != "" && !ep.Rest.IsOnTrial }

// Describe returns "" for the zero value. It does not mention a trial, which usually takes only seconds.
func (r Rest) Describe() string {
	if r.Cause == "" {
		return ""
	}
	return "it is resting, because " + string(r.Cause)
}

// assignRests sets or resets Rest in the service's endpoints. A forced endpoint never rests.
func (svc *serviceCandidates) assignRests() {
	if len(svc.rests) == 0 && !svc.hasRests {
		return
	}
	svc.hasRests = len(svc.rests) > 0
	for i := range svc.ranked {
		cand := &svc.ranked[i]
		var rest Rest
		if cand.served && !cand.forced {
			rest = svc.rests[cand.key()]
		}
		if cand.endpoint.Rest != rest {
			cand.endpoint = new(*cand.endpoint) // Earlier Snapshots share the endpoint.
			cand.endpoint.Rest = rest
		}
	}
}
