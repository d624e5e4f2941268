package status

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// UnreadyProgram asks to be registered, and fails its health check.
type UnreadyProgram struct {
	Service     string
	Addr        netip.AddrPort
	Failure     string
	Since, Last time.Time // its first request, and its last
}

// Words says why it is not registered.
func (p UnreadyProgram) Words(now time.Time) string {
	return fmt.Sprintf("%s %s is not registered until a PUT finds its health check passing; at the last one, %s ago: %s",
		p.Service, p.Addr, round(now.Sub(p.Last)), sanitize.Clean(p.Failure))
}

// unready notes programs that no list has, since they have never passed their health check.
func (s *finder) unready(now time.Time, programs []UnreadyProgram) {
	for i, p := range programs {
		s.note(1+i, Unready, client.Finding{
			Service: p.Service, Name: p.Addr.String(), Since: p.Since,
			Text: p.Words(now),
		})
	}
}
