package joinclient

import (
	"context"
	"time"
)

// What the tests see of a Folder.
var KeepOn = keep

func (f Folder) Make() error                             { return f.make() }
func (f Folder) Write(name string, content []byte) error { return f.write(name, content) }
func (f Folder) Writable() bool                          { return f.writable() }
func (f Folder) Until() time.Time                        { return f.until() }
func (s Settings) Since() int64                          { return s.since() }
func (f Folder) KeepAnswer(a Answer, key []byte) error   { return f.keep(a, key, "127.0.0.1", false) }

// Renewals returns what renews again and again, as long as a program runs, and what ends that.
func (f Folder) Renewals() (renew func(ctx context.Context) error, stop func()) {
	r := newRenewer(f)
	return func(ctx context.Context) error { _, err := r.renew(ctx); return err }, r.http.CloseIdleConnections
}
