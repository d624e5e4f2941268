package notify

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// hungDisk is a database whose writes wait until resumed is closed.
type hungDisk struct {
	database.Transactor
	resumed chan struct{}
}

func (d hungDisk) Update(write func(*bbolt.Tx) error) error {
	<-d.resumed
	return d.Transactor.Update(write)
}

// countingTransport accepts every request without using the network.
type countingTransport struct{ requests atomic.Int32 }

func (c *countingTransport) RoundTrip(*http.Request) (*http.Response, error) {
	c.requests.Add(1)
	return httptest.NewRecorder().Result(), nil
}

func TestNotificationsAreSentWhileAWriteIsHungAndSavedAfterwards(t *testing.T) {
	path, db := filepath.Join(t.TempDir(), "notify.yaml"), openDB(t, filepath.Join(t.TempDir(), "db"))
	write(t, path, "webhook: http://127.0.0.1/hook")
	synctest.Test(t, func(t *testing.T) {
		n, disk, transport := reopened(t, path, db), hungDisk{db, make(chan struct{})}, new(countingTransport)
		n.DB, n.config().client.Transport = disk, transport
		n.Servers = func() roster.List { return nil }
		n.Verdict = func(context.Context) *client.Verdict {
			if n.sees("web"); transport.requests.Load() > 0 {
				n.sees("web", "pay") // This problem begins once the first notification is waiting to be written.
			}
			return &n.status
		}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { n.Run(ctx) })
		time.Sleep(time.Hour)
		if sent := transport.requests.Load(); sent != 2 {
			t.Errorf("%d messages were sent, want one for each of the two problems", sent)
		}
		cancel()
		synctest.Wait()
		close(disk.resumed)
		wg.Wait()
		if saved := reopened(t, path, db).tracker.notifications; len(saved) != 2 {
			t.Errorf("the saved notifications are %+v, want two", saved)
		}
	})
}
