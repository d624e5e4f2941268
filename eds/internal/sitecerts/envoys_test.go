//go:build !race || long

package sitecerts_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
)

func TestHostAwaitsACertificateOnlyWhileNoEnvoyCanServeIt(t *testing.T) {
	if (*sitecerts.Manager)(nil).AwaitsCertificate(shop) {
		t.Error("a host awaits a certificate without automatic HTTPS")
	}
	simulate(t, func(t *testing.T, f *testFleet) {
		manager := f.anyManager()
		expectAfter := func(d time.Duration, want bool) {
			t.Helper()
			time.Sleep(d)
			if got := manager.AwaitsCertificate(shop); got != want {
				t.Fatalf("AwaitsCertificate is %t, want %t", got, want)
			}
		}
		f.change(func(w *world) {
			w.onOrder = func(context.Context, *server, string) error { return errors.New("port 80 is blocked") }
		})
		expectAfter(time.Minute, false)
		f.setRoutes(shop)
		expectAfter(time.Minute, true)

		if _, err := manager.AnswerEnvoy("another", sitekeys.Request{OwnNames: []string{shop}}); err != nil {
			t.Fatal(err)
		}
		expectAfter(5*time.Second, false)
		expectAfter(time.Minute, true) // The Envoy with its own certificate has stopped polling.

		f.change(func(w *world) { w.onOrder = func(context.Context, *server, string) error { return nil } })
		expectAfter(time.Hour, false)
	})
}
