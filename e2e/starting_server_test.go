package e2e

import (
	"strings"
	"syscall"
	"testing"
	"time"
)

// One of two EDS servers starts again. An Envoy that comes to it is to go on to the other one, of which it
// hears of changes. On a busy machine the server may know the fleet before it knows that the other one does.
func TestEDSServerThatStartsSendsEnvoysToTheOneThatIsReady(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	p.hasPorts(0, p.upstream())
	for range 5 {
		must(t, 0, p.eds[1].Signal(syscall.SIGKILL))
		<-p.eds[1].Done()
		p.start(1)
		if strings.Contains(p.firstAnswer(1), "another one does") {
			return
		}
	}
	t.Error("it sends no stream away")
}

// firstAnswer returns the error with which the i-th server ends a stream, or "" if it sends a response.
func (p *serverPair) firstAnswer(i int) string {
	p.t.Helper()
	// The sleep paces a bounded poll.
	for ctx := testContext(p.t, waitTimeout); ; time.Sleep(10 * time.Millisecond) {
		stream, err := openEDSStream(ctx, p.t, p.at[i].XDS, nil)
		if err == nil {
			err = stream.Send(edsRequest(p.Service))
		}
		if err == nil {
			_, err = stream.Recv()
		}
		switch {
		case err == nil:
			return ""
		case ctx.Err() != nil:
			p.t.Fatal(err)
		case !strings.Contains(err.Error(), "connection refused"): // it does not listen yet
			return err.Error()
		}
	}
}
