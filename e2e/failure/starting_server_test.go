package failure

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// One of two EDS servers starts again. An Envoy that comes to it is to go on to the other one, of which it
// hears of changes. On a busy machine the server may know the fleet before it knows that the other one does.
func TestEDSServerThatStartsSendsEnvoysToTheOneThatIsReady(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	hasPorts(p, 0, p.AddUpstream())
	for range 5 {
		must.NoError(t, p.Servers[1].Signal(syscall.SIGKILL))
		<-p.Servers[1].Done()
		p.Start(1)
		if strings.Contains(firstAnswer(p, 1), "another one does") {
			return
		}
	}
	t.Error("it sends no stream away")
}

// firstAnswer returns the error with which the i-th server ends a stream, or "" if it sends a response.
func firstAnswer(p *harness.Pair, i int) string {
	p.T.Helper()
	// The sleep paces a bounded poll.
	for ctx := harness.Context(p.T); ; time.Sleep(10 * time.Millisecond) {
		stream, err := harness.OpenEDSStream(ctx, p.T, p.At[i].XDS, nil)
		if err == nil {
			err = stream.Send(harness.EDSRequest(p.Service))
		}
		if err == nil {
			_, err = stream.Recv()
		}
		switch {
		case err == nil:
			return ""
		case ctx.Err() != nil:
			p.T.Fatal(err)
		case !strings.Contains(err.Error(), "connection refused"): // it does not listen yet
			return err.Error()
		}
	}
}
