// Package podman configures a private Podman for the end-to-end tests and the soak test.
package podman

import (
	"errors"
	"os"
	"path/filepath"
)

// files run Podman so that it leaves nothing behind on this machine. The shell stays the first process of its PID
// namespace, where it reaps all orphans. Podman's cgroups are disabled, because they need a capability that a machine
// may lack. Podman keeps its locks in /dev/shm.
var files = map[string]string{
	"containers.conf": "[containers]\ncgroups = \"disabled\"\n[engine]\ncgroup_manager = \"cgroupfs\"\nevents_logger = \"file\"\n",
	"storage.conf":    "[storage]\ndriver = \"vfs\"\nrunroot = \"/run/containers\"\ngraphroot = \"/var/lib/containers\"\n",
	"engine.sh": `set -e
mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib
mount -t tmpfs tmpfs /dev/shm
mkdir -p /run/lock /run/cni /run/podman /var/lib/cni
if [ -d /etc/cni/net.d ]; then
	cp /etc/cni/net.d/*.conflist /run/cni
	mount --bind /run/cni /etc/cni/net.d
fi
mount -t cgroup2 cgroup2 /sys/fs/cgroup
echo "$1" > /proc/sys/kernel/hostname
tar -c shop | docker import --quiet --change 'ENTRYPOINT ["/shop"]' --change 'EXPOSE 8080' - my/shop
docker system service --time 0 unix:///run/podman/podman.sock
`,
}

// WriteFiles prepares dir for running a private container engine. It writes containers.conf, storage.conf and
// engine.sh, and links bin/docker to the program podman.
//
// Run `sh engine.sh HOSTNAME` in dir, in new PID, mount, IPC and UTS namespaces, with bin on the PATH and the two
// configuration files in CONTAINERS_CONF and CONTAINERS_STORAGE_CONF. The script turns the program dir/shop, which the
// caller provides, into the image my/shop.
func WriteFiles(dir, podman string) error {
	bin := filepath.Join(dir, "bin")
	errs := []error{os.MkdirAll(bin, 0o700), os.Symlink(podman, filepath.Join(bin, "docker"))}
	for name, text := range files {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return errors.Join(errs...)
}
