package xds

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// The message in an Envoy's NACK starts with the whole rejected resource and ends with the reason. For a large
// resource, Envoy sends only the first 4 KB, so the reason is lost.
const (
	reasonPrefix     = "Proto constraint validation failed"
	truncationMarker = "...(truncated)"
	reasonLost       = "the client truncated its reason; see the client's own log"
)

// extractReason returns the part of a NACK's message that gives the reason.
func extractReason(message string) string {
	if i := strings.LastIndex(message, reasonPrefix); i >= 0 {
		return message[i:]
	}
	if strings.HasSuffix(strings.TrimSpace(message), truncationMarker) {
		return reasonLost
	}
	return message
}

// An Envoy without ads_config rejects every cluster and listener from this server, because they specify ADS as the
// source of their endpoints and routes.
const (
	adsMissingError  = "ADS must be configured"
	adsMissingAdvice = "the client's bootstrap needs ads_config in dynamic_resources, " +
		"even if it uses a separate CDS stream: "
)

// withAdvice prefixes a known NACK reason with advice on how to fix the client's configuration.
func withAdvice(reason string) string {
	if !strings.Contains(reason, adsMissingError) {
		return reason
	}
	return sanitize.Clip(adsMissingAdvice+reason, ledger.MaxDetail)
}

// nackReason returns the reason for the NACK of the response with this nonce. If the client truncated the reason,
// nackReason tries to reconstruct it by validating the subscribed assignments.
func (s *stream) nackReason(nonce, reason string) string {
	if reason != reasonLost || !s.client.Acks.IsPending(nonce) {
		return reason
	}
	current, _ := s.server.cache.Lookup(s.subscribed.names.Strings(), "", s.watcher.Variant, s.audience)
	if err := firstInvalid(current.Assignments); err != nil {
		return err.Error()
	}
	return reason
}

// firstInvalid returns the validation error of the first invalid assignment, or nil.
func firstInvalid(list []*assignment.Assignment) error {
	for _, a := range list {
		if err := a.Check(); err != nil {
			return err
		}
	}
	return nil
}
