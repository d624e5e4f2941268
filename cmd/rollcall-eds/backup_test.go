package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

func TestBackupReplacesOnlyAnEarlierBackup(t *testing.T) {
	dataDir := t.TempDir()
	db, err := database.Open(database.Options{Dir: dataDir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	var earlier, logs bytes.Buffer
	compressed := gzip.NewWriter(&logs)
	archive := tar.NewWriter(compressed)
	err = errors.Join(db.Close(), eds.Backup(t.Context(), &earlier, dataDir),
		archive.WriteHeader(&tar.Header{Name: "access.log"}), archive.Close(), compressed.Close())
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		content    []byte
		isReplaced bool
	}{
		"an earlier backup": {earlier.Bytes(), true},
		"an empty file":     {nil, true},
		"another archive":   {logs.Bytes(), false},
		"a text file":       {[]byte("ip: 10.0.0.5\n"), false},
	} {
		path := filepath.Join(t.TempDir(), "fleet.tar.gz")
		if err := os.WriteFile(path, c.content, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := checkBackupTarget(path); (err == nil) != c.isReplaced {
			t.Errorf("%s: want replaced to be %t, got error %v", name, c.isReplaced, err)
		}
	}
}
