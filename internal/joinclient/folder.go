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
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// Folder is where a machine keeps what it has of its fleet, as an absolute path; "" for none. Each file in it is replaced as a whole:
// running programs follow keys and certificates there.
type Folder string

// The files of a Folder. Without the settings the machine has not joined: joining writes them last, and leaving removes them first.
const (
	settingsFile  = "machine.yaml"
	caFile        = "ca.pem"
	certFile      = "machine.pem"
	keyFile       = "machine-key.pem"
	gossipFile    = "gossip.key"
	publicFile    = "eds.pub"
	authorityFile = "authority"
	lockFile      = ".lock" // empty; it is that user's who keeps the folder

	envoyServersFile = "envoy-servers.json"
	envoyCertFile    = "envoy-certificate.json"
	envoyCAFile      = "envoy-ca.json"
)

const (
	systemFolder = "/etc/rollcall/machine"
	group        = "rollcall"  // its members may read the folder
	maxFile      = 1 << 20     // bytes
	lockedFor    = time.Second // at most, by another process that writes the files
)

// None stands for no folder where one can be given.
const None = "none"

// Find returns the folder of this user: the one that is given, or the system's for root and who else may write there. For others it is their own, unless only the
// system's has joined and they may read that.
func Find(given string) Folder {
	switch {
	case given == None:
		return ""
	case given != "":
		dir, err := filepath.Abs(given)
		if err != nil {
			return Folder(given)
		}
		return Folder(dir)
	case os.Geteuid() == 0, syscall.Access(systemFolder, 2) == nil: // 2: it may write there, as the unit of an EDS server may
		return systemFolder
	}
	config, err := os.UserConfigDir()
	own := Folder(filepath.Join(config, "rollcall", "machine"))
	if err != nil || !own.Joined() && Folder(systemFolder).Joined() {
		return systemFolder
	}
	return own
}

// Joined reports whether the machine has joined, as far as this user can see.
func (f Folder) Joined() bool {
	if f == "" {
		return false
	}
	_, err := os.Stat(f.path(settingsFile))
	return err == nil
}

// System reports whether f is the folder of all users.
func (f Folder) System() bool { return f == systemFolder }

func (f Folder) path(name string) string { return filepath.Join(string(f), name) }

func (f Folder) read(name string) ([]byte, error) { return reload.ReadFile(f.path(name), maxFile) }

// Authority returns what an EDS server on this machine needs in order to let others in; nil if the role is another one.
func (f Folder) Authority() ([]byte, error) { return f.optional(authorityFile) }

// GossipKeys returns the file with the pool's keys, with which an EDS server on this machine begins its own; nil if the machine has none.
func (f Folder) GossipKeys() ([]byte, error) { return f.optional(gossipFile) }

func (f Folder) optional(name string) ([]byte, error) {
	b, err := f.read(name)
	if f == "" || errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}

// make makes the folder unless it is there. A package makes it beforehand.
func (f Folder) make() error {
	if f == "" {
		return errors.New("no folder is given for what the machine gets: leave out --joined " + None)
	}
	if info, err := os.Stat(string(f)); err == nil && info.IsDir() {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(string(f)), 0o755); err != nil { // #nosec G301 -- /etc/rollcall has files for all
		return err
	}
	if err := os.Mkdir(string(f), 0o700); err != nil {
		return err
	}
	g, err := user.LookupGroup(group)
	if err != nil {
		return nil // there is none
	}
	if id, err := strconv.Atoi(g.Gid); err != nil || os.Chown(string(f), -1, id) != nil {
		return nil // this user may not give it
	}
	return os.Chmod(string(f), 0o750|fs.ModeSetgid) // #nosec G302 -- for the group
}

// mode is that of new files: the group may read them in a folder that is made for it.
func (f Folder) mode() (fs.FileMode, error) {
	info, err := os.Stat(string(f))
	if err != nil {
		return 0, err
	}
	if info.Mode()&fs.ModeSetgid != 0 && info.Mode().Perm()&0o057 == 0o050 {
		return 0o640, nil
	}
	return 0o600, nil
}

// write replaces a file unless it has this content. Without content the file is removed.
func (f Folder) write(name string, content []byte) error {
	if len(content) == 0 {
		return f.remove(name)
	}
	if is, err := f.read(name); err == nil && bytes.Equal(is, content) {
		return nil
	}
	return f.replace(name, content)
}

// touch has a file look as if it was written now. Its owner alone may set its time, and root may have written it.
func (f Folder) touch(name string, content []byte) error {
	now := time.Now()
	if err := os.Chtimes(f.path(name), now, now); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return f.replace(name, content)
}

func (f Folder) replace(name string, content []byte) error {
	mode, err := f.mode()
	if err != nil {
		return err
	}
	temp, err := os.CreateTemp(string(f), "."+name+"-*")
	if err != nil {
		return err
	}
	_, err = temp.Write(content)
	err = errors.Join(err, temp.Chmod(mode), temp.Sync(), temp.Close())
	if err == nil {
		err = os.Rename(temp.Name(), f.path(name))
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return nil
}

func (f Folder) remove(name string) error {
	if err := os.Remove(f.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Leave removes what joining has written. Programs that run keep what they have read until they end.
func (f Folder) Leave() error {
	unlock, err := f.lock()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unlock()
	errs := []error{f.remove(settingsFile)}
	entries, err := os.ReadDir(string(f))
	errs = append(errs, err)
	for _, e := range entries {
		if isOurs(e.Name()) {
			errs = append(errs, f.remove(e.Name()))
		}
	}
	return errors.Join(append(errs, f.remove(lockFile))...) // another user may join next, such as that of an EDS server
}

// isOurs reports whether a file is one of a Folder, or what a write of one has left that was cut off.
func isOurs(name string) bool {
	for _, file := range []string{caFile, certFile, keyFile, gossipFile, publicFile, authorityFile, envoyServersFile, envoyCertFile, envoyCAFile, settingsFile} {
		if name == file || strings.HasPrefix(name, "."+file+"-") {
			return true
		}
	}
	return strings.HasPrefix(name, ".gossip-key-") // of `rollcall keys`
}

// lock keeps other processes from writing the files until unlock is called. Whoever may only read them cannot take it, and so stop nothing.
func (f Folder) lock() (unlock func(), err error) {
	for until := time.Now().Add(lockedFor); ; time.Sleep(10 * time.Millisecond) {
		file, err := f.openLock()
		if err != nil {
			return nil, err
		}
		if syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil && inPlace(file) { // #nosec G115 -- descriptors are small
			return func() { _ = file.Close() }, nil
		}
		_ = file.Close()
		if time.Now().After(until) {
			return nil, fmt.Errorf("another process writes to %s", f)
		}
	}
}

func (f Folder) openLock() (*os.File, error) {
	return os.OpenFile(f.path(lockFile), os.O_RDWR|os.O_CREATE, 0o600)
}

// inPlace reports whether a file that is open still has its name: Leave removes the lock.
func inPlace(file *os.File) bool {
	opened, err := file.Stat()
	named, missing := os.Stat(file.Name())
	return err == nil && missing == nil && os.SameFile(opened, named)
}
