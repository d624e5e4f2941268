package client

// The values of the CauseCode fields, which say what decided whether an endpoint is served. Programs should test the code
// instead of the sentence in Cause, whose wording may change. Later releases may add codes.
const (
	CauseState        = "state"         // Only the endpoint's own state.
	CauseAddressTaken = "address_taken" // Another process or a manual list has its address.
	CauseDrained      = "drained"
	CauseExcluded     = "excluded"
	CauseMaintenance  = "maintenance" // It is in Consul's maintenance mode.
	CauseNoShare      = "no_share"    // A traffic split gives its group no requests.
	CauseForced       = "forced"
	CauseNotInList    = "not_in_list" // The service is pinned to a list that does not include it.
	CausePinned       = "pinned"
	CauseAdded        = "added"   // An operator added it with a manual list.
	CauseGuarded      = "guarded" // The guard keeps it in service.
)
