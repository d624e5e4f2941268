package backup

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func openDB(t *testing.T, dir string) *database.DB {
	t.Helper()
	options := database.Options{Dir: dir, Buckets: joinserver.BucketNames(), Logger: slog.New(slog.DiscardHandler)}
	db := must(database.Open(options))(t)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// newFleet returns the data directory of a server that has stopped, and its CA secrets.
func newFleet(t *testing.T) (dir string, authority []byte) {
	t.Helper()
	dir = t.TempDir()
	db := openDB(t, dir)
	authority = must(joinserver.OpenAuthority(db, nil, nil))(t).Export()
	must(0, db.Close())(t)
	must(0, os.WriteFile(filepath.Join(dir, KeyFile), []byte("old key\n"), 0o600))(t)
	return dir, authority
}

func archiveOf(t *testing.T, dir string) []byte {
	t.Helper()
	var archive bytes.Buffer
	must(0, Write(t.Context(), &archive, dir))(t)
	return archive.Bytes()
}

func restoreOptions(dir string, authority []byte) RestoreOptions {
	return RestoreOptions{DataDir: dir, Buckets: joinserver.BucketNames(), Authority: authority, NewKey: "new key"}
}

func TestRestoreKeepsTheCAAndTheReplacedFiles(t *testing.T) {
	source, authority := newFleet(t)
	target, _ := newFleet(t)
	replaced := must(os.ReadFile(filepath.Join(target, database.File)))(t)
	result := must(Restore(bytes.NewReader(archiveOf(t, source)), restoreOptions(target, authority)))(t)
	if !result.HasCA || !result.HasKeys || result.MadeAt.IsZero() {
		t.Errorf("the result is %+v", result)
	}
	if key := must(os.ReadFile(filepath.Join(target, KeyFile)))(t); string(key) != "new key\n" {
		t.Errorf("the gossip key file has %q, want only the new key", key)
	}
	if got := must(joinserver.OpenAuthority(openDB(t, target), nil, nil))(t).Export(); !bytes.Equal(got, authority) {
		t.Error("the restored database has a different CA")
	}
	if kept := must(os.ReadFile(filepath.Join(result.MovedTo, database.File)))(t); !bytes.Equal(kept, replaced) {
		t.Error("the replaced database was not kept")
	}
}

func TestRestoreOfAFleetWithoutACACreatesNoKeys(t *testing.T) {
	source, target := t.TempDir(), filepath.Join(t.TempDir(), "new")
	openDB(t, source)
	result := must(Restore(bytes.NewReader(archiveOf(t, source)), restoreOptions(target, nil)))(t)
	if entries := must(os.ReadDir(target))(t); result.HasCA || len(entries) != 1 || entries[0].Name() != database.File {
		t.Errorf("the result is %+v, and the directory has %v", result, entries)
	}
}

func TestFailedRestoreChangesNothing(t *testing.T) {
	source, _ := newFleet(t)
	good := archiveOf(t, source)
	wrongChecksum := slices.Clone(good)
	wrongChecksum[len(good)-6] ^= 1 // A gzip stream ends with four bytes of checksum and four of length.
	_, otherAuthority := newFleet(t)
	for name, c := range map[string]struct {
		archive, authority []byte
		isRunning          bool
		want               string
	}{
		"another kind of file": {archive: []byte("not an archive at all"), want: "not written by `rollcall backup`"},
		"a truncated archive":  {archive: good[:len(good)/2], want: "unexpected EOF"},
		"a wrong checksum":     {archive: wrongChecksum, want: "checksum"},
		"another fleet":        {archive: good, authority: otherAuthority, want: "rollcall leave"},
		"a running server":     {archive: good, isRunning: true, want: "stop it first"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, _ := newFleet(t)
			if c.isRunning {
				openDB(t, dir)
			}
			before := must(os.ReadFile(filepath.Join(dir, database.File)))(t)
			_, err := Restore(bytes.NewReader(c.archive), restoreOptions(dir, c.authority))
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want an error with %q", err, c.want)
			}
			after := must(os.ReadFile(filepath.Join(dir, database.File)))(t)
			key := must(os.ReadFile(filepath.Join(dir, KeyFile)))(t)
			if entries := must(os.ReadDir(dir))(t); len(entries) != 2 || !bytes.Equal(before, after) || string(key) != "old key\n" {
				t.Errorf("the directory has changed, and has %v", entries)
			}
		})
	}
}

// changeMachines opens the machines of a stopped server for the duration of change.
func changeMachines(t *testing.T, dir string, change func(*joinserver.Store)) {
	t.Helper()
	db := openDB(t, dir)
	change(must(joinserver.NewStore(db, uuid.New(), func(string) {}, slog.New(slog.DiscardHandler)))(t))
	must(0, db.Close())(t)
}

func TestRestoreKeepsTheRevocationsOfTheReplacedDatabase(t *testing.T) {
	join := func(s *joinserver.Store, name string) {
		must(s.Upsert(joinserver.Machine{Key: name, Name: name, CertExpiry: time.Now().Add(time.Hour)}))(t)
	}
	for name, c := range map[string]struct {
		isOtherFleet, isDamaged bool
		want                    string
	}{
		"the same fleet":     {want: "early:revoked late:revoked successor:valid "},
		"another fleet":      {isOtherFleet: true, want: "early:valid "},
		"a damaged database": {isDamaged: true, want: "early:valid "},
	} {
		t.Run(name, func(t *testing.T) {
			dir, authority := newFleet(t)
			changeMachines(t, dir, func(s *joinserver.Store) { join(s, "early") })
			archive := archiveOf(t, dir)
			if c.isOtherFleet {
				dir, _ = newFleet(t)
			}
			changeMachines(t, dir, func(s *joinserver.Store) {
				for _, name := range []string{"early", "late"} {
					join(s, name)
					must(s.Revoke(name, "operator", nil))(t)
				}
				join(s, "successor")
			})
			if c.isDamaged {
				must(0, os.Truncate(filepath.Join(dir, database.File), 100))(t)
			}

			must(Restore(bytes.NewReader(archive), restoreOptions(dir, authority)))(t)
			var got strings.Builder
			changeMachines(t, dir, func(s *joinserver.Store) {
				for _, m := range s.Machines() {
					got.WriteString(m.Name + map[bool]string{true: ":revoked ", false: ":valid "}[m.IsRevoked()])
				}
			})
			if got.String() != c.want {
				t.Errorf("the machines are %q, want %q", got.String(), c.want)
			}
		})
	}
}
