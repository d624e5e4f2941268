// Package handover replaces a server process without a gap, by running the new process alongside the old one.
//
// A supervisor keeps its process ID and does nothing but start generations. Each generation is a whole process, started
// from the binary that is on disk at the time. No socket is passed on: the generations share their ports with
// SO_REUSEPORT. Envoy's hot restart is not used, because after one failed attempt the old Envoy has no admin interface
// and refuses all further attempts.
//
// A reload goes like this:
//
//	Reload → supervisor          reload
//	new generation → supervisor  hello, which is answered with first or successor
//	new generation → supervisor  ready, or failed
//	supervisor → old generation  retire, which is answered with retired
//	supervisor → Reload          ready, or failed
//
// If the new generation has failed, the supervisor sends retire to the new generation, and the old generation keeps running.
//
// The supervisor keeps running its old binary after an upgrade, so every later release must speak this protocol. Unknown
// kinds and fields are ignored.
package handover

import (
	"bufio"
	"cmp"
	"encoding/json"
	"io"
	"net"
	"time"
)

const (
	// generationVariable is set for a generation, whose standard input is then a connection to the supervisor. Unlike another
	// descriptor, standard input survives if the process executes itself again, and its children do not inherit it.
	generationVariable = "_ROLLCALL_GENERATION"

	messageTimeout = 5 * time.Second // Limits a write, and the wait for a message that is due at once.
	maxMessageSize = 16 << 20        // In bytes.
)

type kind string

const (
	kindReload    kind = "reload"    // Start a new generation.
	kindHello     kind = "hello"     // The generation has started.
	kindFirst     kind = "first"     // The generation replaces no other.
	kindSuccessor kind = "successor" // The generation is to replace the one that left Note.
	kindNote      kind = "note"      // Keep Note for the generation's successor.
	kindReady     kind = "ready"     // The new generation serves.
	kindFailed    kind = "failed"    // The new generation cannot serve, because of Reason.
	kindRetire    kind = "retire"    // Stop listening, and exit when the last connection has closed.
	kindRetired   kind = "retired"   // The generation has stopped listening.
	kindQuit      kind = "quit"      // Close all connections and exit.
)

// message is sent as one line of JSON.
type message struct {
	Kind   kind            `json:"kind"`
	Reason string          `json:"reason,omitempty"`
	Note   json.RawMessage `json:"note,omitempty"`
}

// link carries messages. Any goroutine may send, but only one may receive.
type link struct {
	net.Conn
	lines *bufio.Scanner
}

func newLink(conn net.Conn) link {
	lines := bufio.NewScanner(conn)
	lines.Buffer(nil, maxMessageSize)
	return link{conn, lines}
}

// send returns no error, because each side notices by itself when the other has gone or does not answer.
func (l link) send(m message) {
	_ = l.SetWriteDeadline(time.Now().Add(messageTimeout))
	_ = json.NewEncoder(l).Encode(m)
}

func (l link) receive() (m message, err error) {
	if !l.lines.Scan() {
		return m, cmp.Or(l.lines.Err(), io.EOF)
	}
	err = json.Unmarshal(l.lines.Bytes(), &m)
	return m, err
}

func (l link) receiveWithin(timeout time.Duration) (message, error) {
	timer := time.AfterFunc(timeout, func() { _ = l.SetReadDeadline(time.Now()) }) // It fails only if l is closed.
	defer timer.Stop()
	return l.receive()
}
