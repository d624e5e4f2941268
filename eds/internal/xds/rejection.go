package xds

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// An Envoy's NACK begins with the whole resource that it rejects, and ends with the reason. Of
// a large resource it sends the first 4 KB alone.
const (
	reasonBegins = "Proto constraint validation failed"
	cutOff       = "...(truncated)"
	reasonLost   = "the client cut off its reason: its own log has it"
)

// reasonOf returns the part of a NACK's message that says why.
func reasonOf(message string) string {
	if i := strings.LastIndex(message, reasonBegins); i >= 0 {
		return message[i:]
	}
	if strings.HasSuffix(strings.TrimSpace(message), cutOff) {
		return reasonLost
	}
	return message
}

// An Envoy without ads_config rejects each cluster and listener from here, since these name ADS as the
// source of endpoints and routes.
const (
	withoutADS = "ADS must be configured"
	needsADS   = "dynamic_resources of its bootstrap needs ads_config, also where clusters come by CDS of its own: "
)

// explained puts in front of a reason what the client's owner can do about it.
func explained(reason string) string {
	if !strings.Contains(reason, withoutADS) {
		return reason
	}
	return sanitize.Clip(needsADS+reason, ledger.MaxDetail)
}

// why returns the reason for the NACK of the response with this nonce. One that was lost is
// looked for in what the client asked for.
func (s *stream) why(nonce, reason string) string {
	if reason != reasonLost || !s.client.Acks.IsPending(nonce) {
		return reason
	}
	current, _ := s.server.cache.Lookup(s.subscribed.names.Strings(), "", s.watcher.Variant)
	if err := faults(current.Assignments); err != nil {
		return err.Error()
	}
	return reason
}

// faults returns what Envoy's rules say against the first assignment that breaks them.
func faults(list []*assignment.Assignment) error {
	for _, a := range list {
		if err := a.Check(); err != nil {
			return err
		}
	}
	return nil
}
