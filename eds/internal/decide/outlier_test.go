package decide

import "github.com/rollcall-fleet/rollcall/eds/internal/loadstats"

// quietClients say nothing of any endpoint.
type quietClients struct{}

func (quietClients) Verdicts() map[string][]loadstats.Verdict { return nil }

func (quietClients) Changed() <-chan struct{} { return nil }
