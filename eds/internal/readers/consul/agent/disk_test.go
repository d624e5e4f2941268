package agent

import (
	"log/slog"
	"net/netip"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/register"
)

// Consul's clients register once.
func TestServiceThatIsRegisteredSurvivesACrash(t *testing.T) {
	play(t, func(r *rig) {
		r.put(one, "service/register", `{"Name":"web","ID":"web-1","Port":80}`)
		r.put(one, "service/register", `{"Name":"web","ID":"web-2","Port":81}`)
		restarted, err := register.New(register.Options{DB: r.disk, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if !restarted.Stands("web", netip.MustParseAddrPort("10.0.0.7:81")) {
			t.Error("it is lost")
		}
	})
}
