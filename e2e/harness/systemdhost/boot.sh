# Boots systemd with the files of this machine: what it changes is gone with it. It runs as the
# first process of its own namespaces. $1 is the directory for its writes, $2 an empty group of cgroup2.
set -eu
if [ "${3:-}" != inside ]; then
	echo 0 >"$2/cgroup.procs"
	exec unshare --cgroup /bin/sh -c "$0" "$0" "$1" "$2" inside
fi
mount --make-rprivate /
mkdir -p "$1/upper" "$1/work" "$1/root"
root=$1/root
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$root"
mount -t proc proc "$root/proc"
if [ "$SHARES_NETWORK" = true ]; then
	# rollcall init and the units change network settings, which they may do only in a namespace that the test has created.
	mount --bind -o ro "$root/proc/sys/net" "$root/proc/sys/net"
fi
mount --rbind /sys "$root/sys"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
for device in null zero full random urandom tty; do
	: >"$root/dev/$device"
	mount --bind "/dev/$device" "$root/dev/$device"
done
mkdir "$root/dev/pts" "$root/dev/shm"
mount -t devpts -o newinstance,ptmxmode=666,mode=620 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mount -t tmpfs tmpfs "$root/tmp"
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup" # nothing but $2, by the namespace

# No service of this machine starts, and nothing that sets up the kernel, which both share.
cd "$root"
units=usr/lib/systemd/system
if [ ! -d mnt/old ]; then # This is the first boot.
	rm -rf etc/systemd/system/*.wants $units/sysinit.target.wants $units/multi-user.target.wants $units/timers.target.wants
	rm -f etc/fstab
	: >etc/machine-id
	mkdir mnt/old
	target=basic.target
fi
pivot_root . mnt/old # not chroot, in which services could have no user namespace
umount -l /mnt/old
exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin LANG=C.UTF-8 \
	/lib/systemd/systemd --system --unit="${target:-multi-user.target}" --log-target=journal --show-status=0
