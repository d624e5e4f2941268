package joinclient

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"time"
)

const (
	renewEvery = 15 * time.Second // with some jitter: a new gossip key is to reach all members soon
	worthAWord = 4                // failures in a row: a restart of the server is none
)

// Keep renews what the machine has until stop is called, which waits for it to end. It does nothing for a user who may not write the folder.
func (f Folder) Keep(logger *slog.Logger) (stop func()) {
	if !f.Joined() || !f.writable() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var keeping sync.WaitGroup
	keeping.Go(func() {
		r := newRenewer(f)
		defer r.http.CloseIdleConnections()
		if f.renewedBefore(2 * renewEvery) { // the machine was off: until it has the pool's present key, no member hears it
			_, _ = r.renew(ctx) // or soon
		}
		keep(ctx, logger, func() error { _, err := r.renew(ctx); return err })
	})
	return func() { cancel(); keeping.Wait() }
}

// writable tries it: a mode does not say whether a service may write. What root has joined is for root's timer to renew, also where the
// user of an EDS server may write the folder.
func (f Folder) writable() bool {
	lock, err := f.openLock()
	if err != nil {
		return false
	}
	_ = lock.Close()
	temp, err := os.CreateTemp(string(f), "."+settingsFile+"-*")
	if err != nil {
		return false
	}
	_ = temp.Close()
	return os.Remove(temp.Name()) == nil
}

func keep(ctx context.Context, logger *slog.Logger, renew func() error) {
	for failed := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(renewEvery*4/5 + rand.N(renewEvery*2/5)): // #nosec G404 -- it spreads load
		}
		switch err := renew(); {
		case ctx.Err() != nil, errors.Is(err, ErrNotJoined): // any more
			return
		case err != nil:
			if failed++; failed == worthAWord {
				logger.Warn("the keys and certificates of this machine are not renewed", "err", err)
			}
			continue
		case failed >= worthAWord:
			logger.Info("the keys and certificates of this machine are renewed again")
		}
		failed = 0
	}
}
