package envoyconfig

import (
	"strings"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	streamv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stream/v3"
)

// FailureType is the value of the key "type" in the record of a failed request. Envoy sorts the keys, and this one must
// stay the last, so that the end of a record can be recognized without its beginning.
const FailureType = "rollcall.failed_request"

// Failure is the JSON record of a failed request, which Envoy writes to standard error. The format may come from an EDS
// server of a later release than the reader, so a field must keep its name and type.
type Failure struct {
	Time      string `json:"time"` // When the request began, in UTC.
	ID        string `json:"id"`
	Method    string `json:"method"`
	Host      string `json:"host"`
	Path      string `json:"path"` // Without the query, which often holds secrets.
	Status    int    `json:"status"`
	Millis    int64  `json:"millis"`
	Cluster   string `json:"cluster"`
	Endpoint  string `json:"endpoint"` // The address of the last attempt.
	Container string `json:"container"`
	Attempts  int    `json:"attempts"`
	Flags     string `json:"flags"`   // Envoy's response flags, separated by commas.
	Details   string `json:"details"` // Envoy's response code details.
}

// WasHeld reports whether the request's last attempt went to the stand-in of a hold.
func (f Failure) WasHeld() bool { return strings.HasPrefix(f.Endpoint, "envoy://"+holdName+"/") }

// failureFields is the format of a Failure. It limits the length of everything that a caller chooses.
var failureFields = map[string]string{
	"time":      startTimeCommand,
	"id":        shortIDCommand,
	"method":    "%REQ(:METHOD):16%",
	"host":      "%REQ(:AUTHORITY):100%",
	"path":      "%PATH(NQ:ORIG_OR_PATH):200%",
	"status":    "%RESPONSE_CODE%",
	"millis":    "%DURATION%",
	"cluster":   "%UPSTREAM_CLUSTER%",
	"endpoint":  "%UPSTREAM_HOST%",
	"container": containerCommand,
	"attempts":  "%UPSTREAM_REQUEST_ATTEMPT_COUNT%",
	"flags":     "%RESPONSE_FLAGS%",
	"details":   "%RESPONSE_CODE_DETAILS%",
	"type":      FailureType,
}

// failureLog returns the log that writes a Failure for each failed request.
func (b *Builder) failureLog(l Listener) *accesslogv3.AccessLog {
	// The flags select the failures that have another status: responses that are cut off, and gRPC calls.
	failed := []*requestFilter{
		statusAtLeast(statusInternalError), hasAnyFlag("UH", "UF", "UO", "UT", "UC", "UR", "UPE", "NC", "DO", "UDO"),
	}
	if l.checksLogins() {
		isGRPC := hasHeader(HeaderMatcher("content-type", prefixMatcher("application/grpc")))
		failed = append(failed, allOf(hasAnyFlag("UAEX"), isGRPC))
	}
	config := &streamv3.StderrAccessLog{AccessLogFormat: &streamv3.StderrAccessLog_LogFormat{LogFormat: jsonFormat(failureFields)}}
	return &accesslogv3.AccessLog{
		Name:       "envoy.access_loggers.stderr",
		ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: b.Any(config)},
		Filter:     anyOf(failed...),
	}
}
