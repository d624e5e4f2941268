package eds

import (
	"context"
	"io"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/backup"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// Backup writes a consistent archive of an EDS server's DataDir to w. The server may be running, in this process or
// another. The archive contains the key of the fleet's CA, so it must be kept secret.
func Backup(ctx context.Context, w io.Writer, dataDir string) error {
	return backup.Write(ctx, w, dataDir)
}

// IsBackup reports whether r begins like an archive that Backup wrote. It does not check that the archive is complete.
func IsBackup(r io.Reader) bool { return backup.IsArchive(r) }

// Restored describes the result of Restore.
type Restored struct {
	MadeAt  time.Time // When the backup was made.
	HasCA   bool      // Whether machines join this fleet by invitation.
	HasKeys bool      // Whether the server kept its gossip keys in DataDir, rather than in Options.KeyFile.
	MovedTo string    // The directory with the files that were replaced, or "" if there were none.
	// The services whose pin to one copy is that of the backup, and may have been moved since. Commas separate them.
	UnconfirmedPins string
}

// Restore replaces the contents of dataDir with an archive that Backup wrote. No server may be running on it. If
// machines join the fleet by invitation, Restore also issues a new gossip key and cancels all invitations, and the
// server reports a problem until an operator confirms the restore.
//
// authority is the Machines.Authority with which the server will start, or nil. Restore fails if authority and the
// archive belong to different fleets.
func Restore(archive io.Reader, dataDir string, authority []byte) (Restored, error) {
	key, err := gossip.NewKey()
	if err != nil {
		return Restored{}, err
	}
	result, err := backup.Restore(archive, backup.RestoreOptions{
		DataDir:      dataDir,
		Buckets:      bucketNames(),
		Authority:    authority,
		NewKey:       key,
		MarkRestored: regstore.MarkRestored,
	})
	return Restored(result), err
}
