package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
)

// A held request is a change through Consul's API, such as a registration, that the agent keeps and repeats until an
// EDS server answers (see relayhold.go). This file keeps such requests from overtaking each other.

// maxOrderedChecks limits how many checks of one request become subjects. It does not affect a valid request, because
// an EDS server has no room for that many checks in one registration.
const maxOrderedChecks = 256

// subject is a Consul service or check that a request changes.
type subject struct {
	isCheck bool
	id      string
}

// heldOrder makes the held requests that have a subject in common run in the order of their arrival. Otherwise a
// deregistration that is repeated could remove a later registration. Requests without a common subject do not wait for
// each other. The zero value is ready to use, and maxConcurrentWrites limits its size.
type heldOrder struct {
	mu         sync.Mutex
	unfinished []*heldTurn
}

// heldTurn is the position of one request in a heldOrder.
type heldTurn struct {
	subjects map[subject]bool
	earlier  []chan struct{} // The done channels of the requests that come first.
	done     chan struct{}
}

// enqueue adds a request. The caller must call finish with the result.
func (o *heldOrder) enqueue(subjects map[subject]bool) *heldTurn {
	o.mu.Lock()
	defer o.mu.Unlock()
	turn := &heldTurn{subjects: subjects, done: make(chan struct{})}
	for _, other := range o.unfinished {
		if turn.sharesSubjectWith(other) {
			turn.earlier = append(turn.earlier, other.done)
		}
	}
	o.unfinished = append(o.unfinished, turn)
	return turn
}

// finish lets the later requests for the same subjects proceed.
func (o *heldOrder) finish(turn *heldTurn) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unfinished = slices.DeleteFunc(o.unfinished, func(other *heldTurn) bool { return other == turn })
	close(turn.done)
}

func (t *heldTurn) sharesSubjectWith(other *heldTurn) bool {
	for s := range t.subjects {
		if other.subjects[s] {
			return true
		}
	}
	return false
}

// wait returns when all earlier requests for the same subjects have finished, or with an error when ctx is done.
func (t *heldTurn) wait(ctx context.Context) error {
	for _, done := range t.earlier {
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// definitionIDs has the fields that identify a service or a check in its definition. Consul accepts two spellings.
type definitionIDs struct {
	ID             string          `json:"ID"`
	Name           string          `json:"Name"`
	CheckID        string          `json:"CheckID"`
	SnakeCheckID   string          `json:"check_id"`
	ServiceID      string          `json:"ServiceID"`
	SnakeServiceID string          `json:"service_id"`
	Check          *definitionIDs  `json:"Check"`
	Checks         []definitionIDs `json:"Checks"`
}

func (d definitionIDs) checkID() string { return cmp.Or(d.CheckID, d.SnakeCheckID, d.ID) }

// subjectsOf returns the services and checks that a held request may change.
func subjectsOf(path string, body []byte) map[subject]bool {
	subjects := make(map[subject]bool)
	addService := func(id string) { subjects[subject{id: id}] = true }
	addCheck := func(id string) { subjects[subject{isCheck: true, id: id}] = true }
	var d definitionIDs
	if text, err := textfile.Decode(body); err == nil {
		_ = json.Unmarshal(text, &d) // The EDS server explains what is wrong with it.
	}
	switch {
	case strings.HasPrefix(path, deregisterServicePath):
		addService(strings.TrimPrefix(path, deregisterServicePath))
	case strings.HasPrefix(path, maintenancePath):
		addService(strings.TrimPrefix(path, maintenancePath))
	case strings.HasPrefix(path, deregisterCheckPath):
		addCheck(strings.TrimPrefix(path, deregisterCheckPath))
	case path == registerCheckPath:
		addService(cmp.Or(d.ServiceID, d.SnakeServiceID))
		addCheck(cmp.Or(d.checkID(), d.Name))
	case path == registerServicePath:
		id := cmp.Or(d.ID, d.Name)
		addService(id)
		if d.Check != nil {
			d.Checks = append(d.Checks, *d.Check)
		}
		d.Checks = d.Checks[:min(len(d.Checks), maxOrderedChecks)]
		// A check without an ID is named after its service, with a number if the service has several checks.
		addCheck("service:" + id)
		for i, check := range d.Checks {
			addCheck("service:" + id + ":" + strconv.Itoa(i+1))
			if check.checkID() != "" {
				addCheck(check.checkID())
			}
		}
	}
	return subjects
}
