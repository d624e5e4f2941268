package joinclient

import (
	"os"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/machinedir"
)

// abandonedAfter is how long a directory must go without a renewal to show that no timer or process is renewing it.
const abandonedAfter = 10 * time.Minute

// CheckReadable returns an error if this user cannot tell whether the machine has joined.
func (d Dir) CheckReadable() error { return machinedir.Dir(d).CheckReadable() }

// CheckSystemReadable is CheckReadable for the system-wide directory, which Find skips if it cannot be read.
func CheckSystemReadable() error { return Dir(systemDir).CheckReadable() }

// CheckRenewable returns an error if the machine has joined, but this process cannot save a renewal. The system-wide
// directory is meant to be read-only for most processes, so that is not an error as long as something else renews it.
func (d Dir) CheckRenewable() error {
	if !d.Joined() {
		return nil
	}
	if d.IsSystem() && !d.IsAbandoned() {
		return nil
	}
	return d.checkWritable()
}

// IsAbandoned reports whether the directory has not been renewed for abandonedAfter.
func (d Dir) IsAbandoned() bool { return d.notRenewedFor(abandonedAfter) }

// IsWritable reports whether this process could save a renewal.
func (d Dir) IsWritable() bool { return d.checkWritable() == nil }

// checkWritable tests write access by trying it, because the file mode does not reflect a service's sandbox. It also
// requires access to the lock file: if root joined, root's timer does the renewing, even if an EDS server's user can
// write to the directory.
func (d Dir) checkWritable() error {
	lock, err := d.openLock()
	if err != nil {
		return err
	}
	_ = lock.Close()
	temp, err := os.CreateTemp(string(d), "."+settingsFile+"-*")
	if err != nil {
		return err
	}
	_ = temp.Close()
	return os.Remove(temp.Name())
}
