// Package databasetest creates databases for tests.
package databasetest

import (
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

// New returns an empty database that is closed when the test ends. It must be called outside a synctest bubble.
func New(t testing.TB) *bbolt.DB {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}
