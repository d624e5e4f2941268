// Package portowner finds out whether a container has opened the socket that listens at an address. It compares cgroups,
// because the packaged agent has no capabilities and so cannot read other processes' descriptors. The kernel reports
// a socket's cgroup to anyone since Linux 5.9, if the cgroup v2 hierarchy is in use.
package portowner

import (
	"io/fs"
	"net/netip"
	"os"
	"path"
	"strings"
	"syscall"
)

// Container is one run of a container. It is not safe for concurrent use.
type Container struct {
	ID string

	// The cgroup of the last socket that FindOther saw, and the result for it. Searching the hierarchy takes milliseconds.
	lastCgroupID uint64
	lastOther    string
}

// FindOther returns the cgroup of the program that would accept a connection to addr, if that program is outside c.
// Without such evidence it returns "": if nothing listens, or if the kernel or the engine does not reveal the cgroups.
func (c *Container) FindOther(addr netip.AddrPort) (cgroup string) {
	id, err := listenerCgroup(addr)
	if err != nil {
		return ""
	}
	if id != c.lastCgroupID {
		c.lastCgroupID = id
		c.lastOther = findOther(os.DirFS(hierarchyDir()), c.ID, id)
	}
	return c.lastOther
}

// hierarchyDir returns where the cgroup v2 hierarchy is mounted, which depends on whether the machine uses v1 too.
func hierarchyDir() string {
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err != nil {
		return "/sys/fs/cgroup/unified"
	}
	return "/sys/fs/cgroup"
}

// findOther returns the path of a socket's cgroup, unless that is unknown or may belong to the container. Engines put a
// container's ID into the name of its cgroup, and the ID of a cgroup is the inode number of its directory.
func findOther(hierarchy fs.FS, containerID string, socketCgroupID uint64) string {
	var ofContainer, ofSocket string
	_ = fs.WalkDir(hierarchy, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return nil // A cgroup can disappear at any time.
		}
		if strings.Contains(entry.Name(), containerID) {
			ofContainer = name
		}
		if inode(entry) == socketCgroupID {
			ofSocket = path.Join("/", name)
		}
		return nil
	})
	// Podman passes on a socket that systemd has opened for socket activation. Docker cannot.
	isFromSystemd := path.Base(ofSocket) == "init.scope" || strings.HasSuffix(ofSocket, ".socket")
	mayBePassedOn := isFromSystemd && strings.Contains(ofContainer, "libpod")
	if ofContainer == "" || strings.Contains(ofSocket, containerID) || mayBePassedOn {
		return ""
	}
	return ofSocket
}

// inode returns zero if the entry has disappeared.
func inode(entry fs.DirEntry) uint64 {
	info, err := entry.Info()
	if err != nil {
		return 0
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Ino
	}
	return 0
}
