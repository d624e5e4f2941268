package probe

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
)

// The body of a health check response may take longer than the timeout, or never end.
func TestHTTPStatusDecidesHealthEvenIfTheResponseBodyNeverEnds(t *testing.T) {
	for _, thirdParty := range []bool{false, true} {
		for status, want := range map[int]Verdict{200: Good, 503: Failing} {
			t.Run(fmt.Sprintf("third party %t, %d", thirdParty, status), func(t *testing.T) {
				inVirtualTime(t, 2, func(t *testing.T, s *testbed) {
					if s.targets[0].ThirdParty = thirdParty; thirdParty {
						s.targets[0].Gossip, s.targets[0].ID = noPort, uuid.Nil
					}
					s.watch(s.targets...)
					s.do(0, fmt.Sprintf(`raw/HTTP/1.1_%d_X\r\nX-Rollcall-Id:_me\r\nTransfer-Encoding:_chunked\r\n\r\n2\r\nok\r\n`, status))
					s.pass(3 * time.Second)
					s.want(0, want)
					since, before := s.evidence(0).Since, len(s.port(0).get().dials)
					s.pass(time.Minute)
					if e := s.evidence(0); e.Verdict != want || !e.Since.Equal(since) {
						t.Errorf("the verdict became %q %v ago, want %q throughout", e.Verdict, time.Since(e.Since), want)
					}
					if n := len(s.port(0).get().dials) - before; n > 125 {
						t.Errorf("got %d connections in a minute, want at most 125", n)
					}
				})
			})
		}
	}
}
