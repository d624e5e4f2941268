package joinclient

import (
	"context"
	"time"
)

// These methods expose a Dir's internals to the tests.
var KeepOn = renewLoop

func (f Dir) Make() error                             { return f.create() }
func (f Dir) Write(name string, content []byte) error { return f.write(name, content) }
func (f Dir) Writable() bool                          { return f.IsWritable() }
func (f Dir) Until() time.Time                        { return f.certExpiry() }
func (s Settings) Since() int64                       { return s.keysVersion() }
func (f Dir) KeepAnswer(a Response, key []byte) error {
	return f.save(update{Response: a, key: key})
}

// Renewals returns what renews again and again, as long as a program runs, and what ends that.
func (f Dir) Renewals() (renew func(ctx context.Context) error, stop func()) {
	r := newRenewer(f)
	return func(ctx context.Context) error { _, err := r.renew(ctx); return err }, r.close
}
