package handover

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"sync"
)

// IsGeneration reports whether a supervisor has started this process.
func IsGeneration() bool { return os.Getenv(generationVariable) != "" }

// Generation is a process's connection to its supervisor. Its methods are safe for concurrent use.
type Generation struct {
	link         link
	greeting     message
	retire, quit chan struct{}
}

// Join connects to the supervisor that has started this process. The caller must call Close.
func Join() (*Generation, error) {
	conn, err := net.FileConn(os.Stdin)
	if err != nil {
		return nil, fmt.Errorf("%s is set, but there is no supervisor: unset it: %w", generationVariable, err)
	}
	g := &Generation{link: newLink(conn), retire: make(chan struct{}), quit: make(chan struct{})}
	greetings := make(chan message, 1)
	go g.receiveAll(greetings)
	g.link.send(message{Kind: kindHello})
	select {
	case g.greeting = <-greetings:
	case <-g.quit:
	}
	return g, nil
}

// receiveAll accepts an order before the greeting too, because a slow process can be replaced before it has said hello.
func (g *Generation) receiveAll(greetings chan<- message) {
	defer close(g.quit)
	var greeting, retire sync.Once
	for {
		m, err := g.link.receive()
		if err != nil {
			return
		}
		switch m.Kind {
		case kindFirst, kindSuccessor:
			greeting.Do(func() { greetings <- m })
		case kindRetire:
			retire.Do(func() { close(g.retire) })
		case kindQuit:
			return
		}
	}
}

// Close disconnects from the supervisor.
func (g *Generation) Close() {
	_ = g.link.Close()
	<-g.quit
}

// IsSuccessor reports whether this process was started by a reload.
func (g *Generation) IsSuccessor() bool { return g.greeting.Kind == kindSuccessor }

// ReadNote decodes the note of the previous generation into note. It does nothing if there is none.
func (g *Generation) ReadNote(note any) error {
	if len(g.greeting.Note) == 0 {
		return nil
	}
	if err := json.Unmarshal(g.greeting.Note, note); err != nil {
		return fmt.Errorf("read the state of the old process: %w", err)
	}
	return nil
}

// LeaveNote sets what the next generation, which may be of another release, gets from ReadNote.
func (g *Generation) LeaveNote(note any) error {
	encoded, err := json.Marshal(note)
	if err != nil {
		return fmt.Errorf("encode the state for the next process: %w", err)
	}
	g.link.send(message{Kind: kindNote, Note: encoded})
	return nil
}

// ReportReady says that this process serves, so that the previous generation can retire.
func (g *Generation) ReportReady() { g.link.send(message{Kind: kindReady}) }

// ReportFailure says that this successor must not take over. It is then told to retire. A successor that has not accepted
// any connection can exit instead.
func (g *Generation) ReportFailure(err error) {
	g.link.send(message{Kind: kindFailed, Reason: err.Error()})
}

// ReportRetired says that this process has stopped listening.
func (g *Generation) ReportRetired() { g.link.send(message{Kind: kindRetired}) }

// Retire is closed when this process must stop listening, call ReportRetired, and exit after its last connection.
func (g *Generation) Retire() <-chan struct{} { return g.retire }

// Quit is closed when this process must exit at once, which includes the case that the supervisor has died.
func (g *Generation) Quit() <-chan struct{} { return g.quit }
