package joinclient

import (
	"bytes"
	"errors"
	"fmt"
	"time"
)

// CheckExpiry returns an error if the machine's certificate has expired, so that it can no longer be renewed.
func (d Dir) CheckExpiry() error {
	expiry := d.certExpiry()
	if d == "" || expiry.IsZero() || time.Now().Before(expiry) {
		return nil
	}
	return fmt.Errorf("this machine's certificate expired on %s: unless the clock is wrong, run `rollcall invite` on "+
		"an EDS server, and then run the command that it prints on this machine", expiry.UTC().Format(time.DateOnly))
}

// CanJoin reports whether Join may write to the directory: the machine has not joined, or its certificate has expired.
func (d Dir) CanJoin() bool { return !d.Joined() || d.CheckExpiry() != nil }

// joinKeyFile returns the file with the key for a join. A machine whose certificate has expired gets a new key, because
// the old one may have been revoked. That key waits in a file of its own, so that a failed join changes nothing. The
// caller must hold the lock.
func (d Dir) joinKeyFile() string {
	if d.Joined() && d.CheckExpiry() != nil {
		return nextKeyFile
	}
	return keyFile
}

// adoptNextKey discards the expired credentials if key is the one that was created to replace them. If it is
// interrupted, the machine has not joined, and the same invitation works again. The caller must hold the lock.
func (d Dir) adoptNextKey(key []byte) error {
	next, err := d.readOptional(nextKeyFile)
	if err != nil || !bytes.Equal(next, key) {
		return err
	}
	if err := errors.Join(d.remove(settingsFile), d.remove(gossipKeyFile), d.remove(authorityFile)); err != nil {
		return err
	}
	if err := d.write(keyFile, key); err != nil {
		return err
	}
	return d.remove(nextKeyFile)
}
