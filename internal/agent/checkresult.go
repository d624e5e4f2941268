package agent

import (
	"errors"
	"log/slog"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/run"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// maxFailureBytes limits the summary of a failed health check, which can quote the application's response.
const maxFailureBytes = 100

// FirstCheck says why an endpoint's health check has never passed. It is empty once the check has passed.
type FirstCheck string

// The values of FirstCheck.
const (
	FirstCheckPending  FirstCheck = "pending"  // The application may still be starting.
	FirstCheckRejected FirstCheck = "rejected" // The application answers with a redirect or a 4xx.
)

// The remedies for FirstCheckRejected.
const (
	AdvicePath       = "set the label rollcall.health to a path that returns 2xx"
	AdvicePathOrHTTP = AdvicePath + ", or else to http, which accepts any status below 500"
)

func (ep *localEndpoint) firstCheck() FirstCheck {
	switch {
	case !ep.isUnchecked():
		return ""
	case ep.isCheckRejected:
		return FirstCheckRejected
	default:
		return FirstCheckPending
	}
}

// recordCheck stores the result of a local health check, and logs what has changed. The caller must hold the table's mu.
func (ep *localEndpoint) recordCheck(verdict run.Verdict, result error, logger *slog.Logger) {
	previous := ep.health
	ep.health, ep.healthDetail = verdict.Health, verdict.Detail
	ep.lastFailure = sanitize.Shorten(run.SummarizeResult(result), maxFailureBytes)
	ep.isCheckRejected = run.IsRejection(result)
	_, ep.isPortTaken = errors.AsType[portTakenError](result)
	log := logger.With("service", ep.Member.Service, "address", ep.Member.Endpoint.Addr)
	switch {
	case ep.firstCheck() == FirstCheckRejected && !ep.hasLoggedAdvice:
		ep.hasLoggedAdvice = true
		log.Warn("the application rejects its health check", "result", ep.lastFailure, "advice", AdvicePathOrHTTP)
	case ep.health == previous:
	case ep.health == fleet.Healthy:
		log.Info("healthy")
	default:
		log.Warn(string(ep.health), "err", result)
	}
}
