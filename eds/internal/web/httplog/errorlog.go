package httplog

import (
	"log"
	"log/slog"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// RefusedTLS is the metric label for failed TLS handshakes on the HTTP port.
const RefusedTLS = "http_tls"

// errorLog receives the log output of net/http. It counts and reports failed TLS handshakes, and logs everything
// else at debug level.
type errorLog struct {
	logger   *slog.Logger
	failures *certs.Failures
}

// NewErrorLog returns a logger for http.Server.ErrorLog. It calls refused to count failed TLS handshakes.
func NewErrorLog(logger *slog.Logger, refused func(reason string)) *log.Logger {
	return log.New(errorLog{logger, certs.NewFailures("http", logger, func() { refused(RefusedTLS) })}, "", 0)
}

// Write handles one log line.
func (w errorLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if detail, ok := strings.CutPrefix(text, "http: TLS handshake error from "); ok {
		if address, err, ok := strings.Cut(detail, ": "); ok {
			w.failures.Add(address, err)
			return len(line), nil
		}
	}
	w.logger.Debug("http server", "says", text)
	return len(line), nil
}
