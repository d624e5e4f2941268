package eds

import (
	"context"
	"log/slog"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
)

const (
	certCheckInterval    = time.Minute    // How often the certificates are checked.
	certReminderInterval = 24 * time.Hour // How often the warning is repeated until the certificate is renewed.
)

// warnAboutCertificates logs a warning for each of this server's certificates that is about to expire or has expired.
// It runs until ctx is done.
func warnAboutCertificates(ctx context.Context, certificates func() []status.Certificate, logger *slog.Logger) {
	type certState struct {
		kind  finding.Kind
		until time.Time
	}
	last, loggedAt := make(map[string]certState), make(map[string]time.Time) // Both maps are keyed by flag name.
	tick := time.NewTicker(certCheckInterval)
	defer tick.Stop()
	for {
		for _, c := range certificates() {
			now := time.Now()
			current := certState{c.Kind(now), c.NotAfter}
			// Skip a certificate whose state has not changed, until the next reminder is due.
			if current == last[c.Flag] && now.Sub(loggedAt[c.Flag]) < certReminderInterval {
				continue
			}
			last[c.Flag], loggedAt[c.Flag] = current, now
			logger := logger.With("flag", c.Flag, "file", c.File, "end", c.NotAfter.UTC().Format(time.RFC3339))
			switch current.kind {
			case finding.KindCertExpired:
				logger.Warn(
					"certificate of this server has expired, and clients cannot connect: replace the certificate file")
			case finding.KindCertExpiring:
				logger.Warn("certificate of this server expires soon: replace the certificate file")
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
