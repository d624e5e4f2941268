package lifecycle

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
)

func TestAnOperatorEndsARegistrationWhileTheDiskHangs(t *testing.T) {
	withFixture(t, func(r *fixture) {
		disk, noted := make(chan struct{}), make(chan override.AuditEvent, 3)
		r.Logger = slog.New(slog.DiscardHandler)
		r.Audit = func(d override.AuditEvent) error {
			select {
			case <-disk:
			case <-time.After(time.Hour):
			}
			noted <- d
			return nil
		}
		began := time.Now()
		for range cap(noted) {
			_, known, err := r.Deregister("shop", r.key.Addr, sender.Registrar{By: "olaf", Operator: true})
			if took := time.Since(began); err != nil || !known || took != time.Second {
				r.t.Errorf("after %s: known %t, %v; want all ended after a second", took, known, err)
			}
			r.put()
		}
		close(disk)
		synctest.Wait()
		if len(noted) != cap(noted) || (<-noted).Actor != "olaf" {
			r.t.Error("not all are in the audit once the disk works again")
		}
	})
}
