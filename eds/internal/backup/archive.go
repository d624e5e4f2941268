// Package backup copies an EDS server's data directory to an archive, and restores it from there. It works on the
// files, without the server's API, so only a user who can read the directory can obtain the CA's key in it.
//
// An archive is a gzipped tar file with a manifest, the database, and the gossip keys if the directory has any.
package backup

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/database"
)

// KeyFile is the name of the gossip key file in the data directory and in an archive.
const KeyFile = "gossip.key"

const (
	manifestFile    = "rollcall-backup.json" // The first file of an archive.
	formatVersion   = 1
	maxManifestSize = 64 << 10 // In bytes.
	maxDatabaseSize = 64 << 30 // In bytes.
)

type manifest struct {
	Format int       `json:"format"`
	MadeAt time.Time `json:"made_at"`
}

// Write writes an archive of dataDir to w. A server may be running on the directory.
func Write(ctx context.Context, w io.Writer, dataDir string) error {
	madeAt := time.Now().UTC()
	db, err := database.Snapshot(ctx, dataDir)
	if err != nil {
		return err
	}
	// The keys are read last, because the server writes a new key before it records that in the database.
	keys, err := os.ReadFile(filepath.Join(dataDir, KeyFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	description, err := json.Marshal(manifest{Format: formatVersion, MadeAt: madeAt})
	if err != nil {
		return err
	}
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	for _, file := range []struct {
		name    string
		content []byte
	}{{manifestFile, description}, {database.File, db}, {KeyFile, keys}} {
		if file.content == nil {
			continue
		}
		header := &tar.Header{Name: file.name, Mode: 0o600, Size: int64(len(file.content)), ModTime: madeAt}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(file.content); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), compressed.Close())
}

// IsArchive reports whether r begins like an archive from Write. It does not check the rest.
func IsArchive(r io.Reader) bool {
	compressed, err := gzip.NewReader(r)
	if err != nil {
		return false
	}
	_, err = readManifest(tar.NewReader(compressed))
	return !errors.Is(err, errNotAnArchive)
}

var errNotAnArchive = errors.New("it was not written by `rollcall backup`")

// extract reads a whole archive, and writes its database to dir. The gossip keys are not extracted, because a restore
// replaces them.
func extract(r io.Reader, dir string) (m manifest, hasKeys bool, err error) {
	compressed, err := gzip.NewReader(r)
	if err != nil {
		return m, false, fmt.Errorf("%w: %w", errNotAnArchive, err)
	}
	archive := tar.NewReader(compressed)
	if m, err = readManifest(archive); err != nil {
		return m, false, err
	}
	for hasDatabase := false; ; {
		header, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF) && !hasDatabase:
			return m, false, errors.New("it contains no database")
		case errors.Is(err, io.EOF):
			// gzip verifies its checksum only at the end of the stream.
			_, err = io.Copy(io.Discard, io.LimitReader(compressed, maxManifestSize))
			return m, hasKeys, err
		case err != nil:
			return m, false, err
		case header.Name == KeyFile:
			hasKeys = true
		case header.Name == database.File:
			if header.Size == 0 || header.Size > maxDatabaseSize {
				return m, false, fmt.Errorf("its database has an invalid size of %d bytes", header.Size)
			}
			if err := createFile(filepath.Join(dir, database.File), archive); err != nil {
				return m, false, err
			}
			hasDatabase = true
		}
	}
}

func readManifest(archive *tar.Reader) (m manifest, err error) {
	if header, err := archive.Next(); err != nil || header.Name != manifestFile {
		return m, errNotAnArchive
	}
	if err := json.NewDecoder(io.LimitReader(archive, maxManifestSize)).Decode(&m); err != nil {
		return m, fmt.Errorf("read %s: %w", manifestFile, err)
	}
	if m.Format != formatVersion {
		return m, fmt.Errorf("it has format %d: restore it with the release of rollcall that wrote it", m.Format)
	}
	return m, nil
}

func createFile(path string, content io.Reader) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Sync(), file.Close())
}
