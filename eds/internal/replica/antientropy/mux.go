package antientropy

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Topic identifies a replicated store. Its value is the plural name of the store's records.
type Topic string

// The topics that EDS servers replicate.
const (
	Overrides     Topic = "overrides"
	Registrations Topic = "registrations"
	Machines      Topic = "machines"
	Dismissals    Topic = "dismissals"
)

// topics defines the wire format: a message of the topic at index n is prefixed with n kindNextTopic bytes. New topics
// must be appended, because servers of different versions have to agree on the indexes.
var topics = [...]Topic{Overrides, Registrations, Machines, Dismissals}

// kindNextTopic is the byte that a topic's prefix consists of. A server that does not know a topic sees it as an
// unknown kind of message, and ignores the message.
const kindNextTopic kind = 7

// Mux lets the Replicators of several topics share one channel between EDS servers.
type Mux struct {
	send      func(to *fleet.Member, b []byte) error
	receivers [len(topics)]func(from *fleet.Member, b []byte) // Nil for a topic that is not registered.
}

// NewMux returns a Mux without topics. The rules for Options.Send apply to send.
func NewMux(send func(to *fleet.Member, b []byte) error) *Mux { return &Mux{send: send} }

// Register returns a new Replicator that exchanges the messages of topic through m. It sets opts.RecordName and
// opts.Send. All topics must be registered before the first call of m.Receive. It panics if topic is unknown or already
// registered.
func Register[R Record](m *Mux, topic Topic, opts Options[R]) *Replicator[R] {
	index := slices.Index(topics[:], topic)
	if index < 0 || m.receivers[index] != nil {
		panic(fmt.Sprintf("antientropy: topic %q is unknown or already registered", topic))
	}
	prefix := bytes.Repeat([]byte{byte(kindNextTopic)}, index)
	opts.RecordName = string(topic)
	opts.Send = func(to *fleet.Member, b []byte) error { return m.send(to, slices.Concat(prefix, b)) }
	replicator := New(opts)
	m.receivers[index] = replicator.Receive
	return replicator
}

// Receive passes a message from another EDS server to the Replicator of its topic. It drops the message if that topic
// is not registered.
func (m *Mux) Receive(from *fleet.Member, b []byte) {
	index := 0
	for index < len(topics)-1 && index < len(b) && kind(b[index]) == kindNextTopic {
		index++
	}
	if receive := m.receivers[index]; receive != nil {
		receive(from, b[index:])
	}
}
