package joinclient

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/rollcall-fleet/rollcall/internal/sys/atomicfile"
)

// The group rollcall can read a shared Dir, but two of its files must be kept from some members of that group:
//
//   - authorityFile is readable only by the user who runs the EDS server.
//   - keyFile is needed by Envoy, but not by applications, so their systemd unit hides it. systemd hides a path with a
//     mount, which disappears when the file is replaced, and which is never made if the file is created later. The key
//     is therefore stored in privateDir, which stays in place, and keyFile is a symbolic link.
const (
	privateDir = "private"
	serverUser = "rollcall" // The user of the packaged EDS server.
)

// createPrivateDir creates privateDir in a shared directory that was just created. The OS packages create it at
// installation.
func (d Dir) createPrivateDir() error {
	if err := os.Mkdir(d.path(privateDir), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return os.Chmod(d.path(privateDir), 0o750|fs.ModeSetgid) // #nosec G302 -- for the group
}

func (d Dir) hasPrivateDir() bool {
	info, err := os.Stat(d.path(privateDir))
	return err == nil && info.IsDir()
}

// replacePrivateKey writes the machine's key to privateDir, and makes keyFile a link to it.
func (d Dir) replacePrivateKey(content []byte, mode fs.FileMode) error {
	target := filepath.Join(privateDir, keyFile)
	if err := atomicfile.Write(d.path(target), content, func(temp *os.File) error { return temp.Chmod(mode) }); err != nil {
		return err
	}
	if err := d.remove(keyFile); err != nil {
		return err
	}
	return os.Symlink(target, d.path(keyFile))
}

// removePrivateKey removes the machine's key from privateDir, along with any temporary files. It keeps the directory,
// so that the next key is hidden from applications that are already running.
func (d Dir) removePrivateKey() error {
	if !d.hasPrivateDir() {
		return nil
	}
	entries, err := os.ReadDir(d.path(privateDir))
	errs := []error{err}
	for _, e := range entries {
		if isManagedFile(e.Name()) {
			errs = append(errs, d.remove(filepath.Join(privateDir, e.Name())))
		}
	}
	return errors.Join(errs...)
}

// replaceAuthority writes authorityFile with mode 0600. If root writes to a shared directory, the file is given to the
// user of the packaged EDS server, which could not read it otherwise. check is called once the temporary file
// exists, and cancels the write by returning an error.
func (d Dir) replaceAuthority(content []byte, check func() error) error {
	owner := d.authorityOwner()
	return atomicfile.Write(d.path(authorityFile), content, func(temp *os.File) error {
		if err := check(); err != nil || owner == os.Geteuid() {
			return err
		}
		return temp.Chown(owner, -1)
	})
}

// authorityOwner returns the ID of the user who should own an authorityFile that this process writes.
func (d Dir) authorityOwner() int {
	if mode, err := d.fileMode(); err != nil || mode == 0o600 || os.Geteuid() != 0 {
		return os.Geteuid()
	}
	if u, err := user.Lookup(serverUser); err == nil {
		if id, err := strconv.Atoi(u.Uid); err == nil {
			return id
		}
	}
	return os.Geteuid()
}

// UpdateAuthority replaces the CA secrets that Authority returns, if they have changed or if other users can read
// them, as they can in a directory from an earlier release. Renewals do not carry these secrets, so the EDS server on
// this machine calls it. It does nothing if the machine is not joined or has no such secrets.
func (d Dir) UpdateAuthority(content []byte) error {
	current, err := d.Authority()
	if err != nil || current == nil {
		return err
	}
	info, err := os.Stat(d.path(authorityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	isPrivate := ok && int(stat.Uid) == d.authorityOwner() && info.Mode().Perm()&0o077 == 0
	if isPrivate && bytes.Equal(current, content) {
		return nil
	}
	// The lock cannot keep Leave out, because the server's user may be unable to open it. Instead, the directory is
	// checked again once the temporary file exists. A Leave that began before that makes the check fail. A later one
	// removes the temporary file, so that the rename fails, or else removes the renamed file.
	err = d.replaceAuthority(content, func() error {
		if !d.Joined() {
			return ErrNotJoined
		}
		latest, err := d.Authority()
		if err == nil && !bytes.Equal(latest, current) {
			return ErrNotJoined // The machine has left, and has joined another fleet or with another role.
		}
		return err
	})
	if err != nil && !errors.Is(err, ErrNotJoined) && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("replace %s: %w", d.path(authorityFile), err)
	}
	return nil
}
