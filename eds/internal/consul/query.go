package consul

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// These are Consul's default and maximum wait times for a blocking query. Up to a sixteenth is added as jitter, so that
// readers do not all poll at the same moment.
const (
	defaultWait   = 5 * time.Minute
	maxWait       = 10 * time.Minute
	jitterDivisor = 16
)

// maxTags limits the tags in one query, because each is compared with the tags of every endpoint.
const maxTags = 64

// unsupportedFilters are Consul parameters that would narrow the response. They are rejected, because a reader would
// not notice that it received the wrong endpoints. Other unknown parameters are ignored, as in Consul.
var unsupportedFilters = []string{"filter", "node-meta", "ns", "partition", "peer", "sg"}

// query contains the parameters of a request for a list of endpoints, checks or services. The tool that sends the
// request is called the reader.
type query struct {
	passing      bool     // Return only endpoints that are in service and have no warning.
	tags         []string // Return only endpoints that have all of these tags.
	index        uint64   // The index that the reader already has. Zero means do not block.
	wait         time.Duration
	blocksDrains bool // Drains should wait until this reader has seen the removal.
}

// parseQuery parses a URL's query string. Its errors are sent to the reader.
func parseQuery(raw, datacenter string) (q query, err error) {
	params, err := url.ParseQuery(raw)
	if err != nil {
		return q, fmt.Errorf("the query cannot be read: %w", err)
	}
	for _, name := range unsupportedFilters {
		if params.Get(name) != "" {
			return q, fmt.Errorf("%s is not supported: ask without it", name)
		}
	}
	if dc := params.Get("dc"); dc != "" && dc != datacenter {
		return q, fmt.Errorf("dc is %.60q: want %q, or none", dc, datacenter)
	}
	q.passing, q.blocksDrains = params.Has("passing"), params.Get("rollcall-ack") == "1"
	if text := params.Get("passing"); text != "" {
		if q.passing, err = strconv.ParseBool(text); err != nil {
			return q, fmt.Errorf("passing is %.60q: want true or false", text)
		}
	}
	if n := len(params["tag"]); n > maxTags {
		return q, fmt.Errorf("there are %d tags: want at most %d", n, maxTags)
	}
	q.tags = slices.DeleteFunc(params["tag"], func(tag string) bool { return tag == "" })
	for i, tag := range q.tags {
		q.tags[i] = strings.TrimSuffix(tag, "=") // A tag with an empty value is listed without the "=".
	}
	if text := params.Get("index"); text != "" {
		if q.index, err = strconv.ParseUint(text, 10, 64); err != nil {
			return q, fmt.Errorf("index is %.60q: want that of the last answer, or none", text)
		}
	}
	if text := params.Get("wait"); text != "" {
		if q.wait, err = time.ParseDuration(text); err != nil {
			return q, fmt.Errorf("wait is %.60q: want a duration such as 30s", text)
		}
	}
	if q.wait <= 0 {
		q.wait = defaultWait
	}
	q.wait = min(q.wait, maxWait)
	return q, nil
}

// blockTimeout returns how long the query blocks if nothing changes, including jitter.
func (q query) blockTimeout() time.Duration { return q.wait + rand.N(q.wait/jitterDivisor+1) }
