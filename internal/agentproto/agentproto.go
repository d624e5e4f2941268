// Package agentproto is what the agent of a machine and an EDS server tell each other over a request that stays open: lines of JSON.
// The agent sends all that runs on its machine, says that this is all, and then what changes.
package agentproto

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/openconns"
)

// Path is that of the request, which is a POST. Its parameter ParamEngine names the container engine that the agent follows: a machine
// may have several, each with an agent. ParamSession is a number that grows with each request of an agent: what arrives late of an
// earlier one changes nothing.
const (
	Path         = "/machine"
	ParamEngine  = "engine"
	ParamSession = "session"
)

// The tags that an agent gives its endpoints, unless their labels have others: by them operators find what runs on a machine.
const (
	TagMachine   = "machine"
	TagContainer = "container"
)

// maxLine is how long a line may be, in bytes: a pool may have a hundred EDS servers whose clients may have requests.
const maxLine = 64 << 10

// EDS servers look at an endpoint seldom, since the agent does so often: at one of each machine in a second.
const (
	seldom       = 10 * time.Second
	seldomMost   = 10 * time.Minute
	eachEndpoint = time.Second
)

// Interval is how often EDS servers look at each of so many endpoints. It changes in large steps, since each is news of all.
func Interval(endpoints int) time.Duration {
	every := seldom
	for every < time.Duration(endpoints)*eachEndpoint && every < seldomMost {
		every *= 2
	}
	return min(every, seldomMost)
}

// State is how an endpoint is.
type State string

// The states. How healthy an endpoint is that runs, its metadata says.
const (
	Runs   State = ""
	Starts State = "starts" // it runs, and its agent knows nothing else of it yet: what is registered stays
	Ended  State = "ended"  // its process has
	Leaves State = "leaves" // clients are to send it nothing new, and to finish what they have begun
	All    State = "all"    // of no endpoint: what runs in the agent's engine has been sent
)

// Entry is what an agent says of an endpoint.
type Entry struct {
	Addr     netip.AddrPort  `json:"addr,omitzero"`
	State    State           `json:"state,omitempty"`
	Instance string          `json:"instance,omitempty"` // another one after each start of the program
	Meta     json.RawMessage `json:"meta,omitempty"`     // as fleet.Encode has it
}

// Said is what an EDS server answers about an endpoint.
type Said struct {
	Addr     netip.AddrPort `json:"addr,omitzero"`
	Instance string         `json:"instance,omitempty"`
	Served   bool           `json:"served,omitempty"`
	Cause    string         `json:"cause,omitempty"`  // why it is not
	Ended    bool           `json:"ended,omitempty"`  // with Cause: this instance was to leave, and serves again only as another one
	Gone     bool           `json:"gone,omitempty"`   // no client has a request there any more, by what they report
	Behind   string         `json:"behind,omitempty"` // who has

	// Session is about no endpoint: the number of a later request, since which the clock of the machine may have gone back.
	Session int64 `json:"session,omitempty"`

	// Unsure are clients that may have some although none is reported, with Gone: the machine sees their connections.
	Unsure []openconns.Clients `json:"unsure,omitempty"`
}

// Writer writes lines. Any goroutine may call it.
type Writer struct {
	To io.Writer

	mu sync.Mutex
}

// Write writes a line with v.
func (w *Writer) Write(v any) error {
	line, err := json.Marshal(v)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	_, err = w.To.Write(append(line, '\n'))
	return err
}

// Read calls each with every line of r, until r ends, or a line is none, or each returns an error.
func Read[T any](r io.Reader, each func(T) error) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 0, 1<<10), maxLine)
	for lines.Scan() {
		var v T
		if err := json.Unmarshal(lines.Bytes(), &v); err != nil {
			return fmt.Errorf("line of a table: %w", err)
		}
		if err := each(v); err != nil {
			return err
		}
	}
	return lines.Err()
}
