package install

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

const (
	// mountSmallDisk puts every directory to which rollcall writes on one small file system.
	mountSmallDisk = `mkdir /disk; mount -t tmpfs -o size=32m,nr_inodes=150 tmpfs /disk
for dir in /tmp /var/tmp /var/lib /etc/rollcall; do
	mkdir -p $dir /disk$dir; chmod --reference $dir /disk$dir; mount --bind /disk$dir $dir
done
mkdir /disk/filler`
	fillBlocks = "cat /dev/zero >>/disk/filler/log || true; test $(stat -f -c %a /disk) = 0"
	// fillInodes makes mkdir fail too, as it does on a full ext4 file system.
	fillInodes = "while mktemp -p /disk/filler; do :; done >/dev/null; test $(stat -f -c %d /disk) = 0\n" + fillBlocks
)

func TestReleaseEnvoysStartAndReloadWhileTheDiskIsFull(t *testing.T) {
	harness.Parallel(t)
	systemd.Reserve(t)
	f := pebble.New(t, pebble.FirstServer)
	machine := systemd.Boot(t, systemdhost.Options{Network: f.Network.Namespace(f.Index[pebble.FirstServer])})
	m := &rentedMachine{machine, f, pebble.FirstServer}
	m.sh(mountSmallDisk)
	m.installWithoutPackages()

	const ownHost = "own.example.org"
	ca := must.Get(certs.NewCA("authority for tests", 0))(t)
	chain, key, err := ca.Issue(certs.Leaf{Hosts: []string{ownHost}})
	must.NoError(t, err)
	must.NoError(t, m.Write(harness.Context(t), "/etc/rollcall/tls/own/fullchain.pem", 0o644, chain))
	must.NoError(t, m.Write(harness.Context(t), "/etc/rollcall/tls/own/privkey.pem", 0o644, key))
	ownRoots := f.Roots.Clone()
	ownRoots.AddCert(ca.Certificate())
	ownCaller := testfleet.NewSecureClient(ownHost, true, ownRoots, f.DialEnvoy(m.host))
	t.Cleanup(ownCaller.Close)

	m.sh(`rollcall init --ip 10.0.0.5 --domain example.org --calls
echo 'tls-dir: /etc/rollcall/tls' >>/etc/rollcall/envoy.yaml; systemctl reload rollcall-envoy
ROLLCALL_JOINED=/etc/rollcall/machine; ` + pebble.ListShop + `
rollcall route set shop.example.org shop; rollcall route set own.example.org shop`)
	awaitServing := func() {
		t.Helper()
		m.awaitSite(1, time.Now())
		m.awaitInstances(ownCaller, 1, time.Now())
		m.awaitSuccess("curl -sSf -m 2 -H 'Host: shop' http://169.254.80.80/")
	}
	awaitServing()
	const saved = "/var/lib/rollcall-envoy/https"
	const hasSaved = "grep -q " + pebble.ShopHost + " " + saved + "/certificates.json"
	m.awaitSuccess(hasSaved)

	// A unit frees some space when it stops, so the disk is filled in between.
	const units = " rollcall-eds rollcall-agent rollcall-envoy rollcall-calls\n"
	for _, fill := range []string{fillBlocks, fillInodes, "rm -r " + saved + "\n" + fillInodes} {
		m.sh("systemctl stop" + units + fill + "\nsystemctl start" + units)
		awaitServing()
		m.sh(fillBlocks + "\nsystemctl reload rollcall-envoy rollcall-calls")
		awaitServing()
	}

	m.awaitSuccess("rollcall status | grep 'cannot save the certificates'")
	m.sh("rm -r /disk/filler")
	m.awaitSuccess(hasSaved + "; test $(stat -c %a " + saved + ") = 700")
}

// installWithoutPackages installs the binaries, Envoy and all units as the manual describes.
func (m *rentedMachine) installWithoutPackages() {
	t := m.fleet.T
	t.Helper()
	for _, pattern := range []string{"packaging/config/*", "packaging/calls/*", "packaging/systemd/rollcall*"} {
		for _, file := range must.Get(filepath.Glob(pattern))(t) {
			copyToMachine(t, m.Machine, filepath.Join("/root", filepath.Dir(file)), file)
		}
	}
	for _, name := range []string{"rollcall", "rollcall-eds"} {
		copyToMachine(t, m.Machine, "/root/bin", filepath.Join(filepath.Dir(harness.Binary), name))
	}
	copyToMachine(t, m.Machine, "/root", filepath.Join(m.fleet.Dir, "acme-ca.pem"))
	must.NoError(t, m.Write(harness.Context(t), "/usr/bin/envoy", 0o755, harness.ReadFile(t, harness.EnvoyPath)))
	m.sh(docs.CodeBlockWith(t, docs.InstallPage, "sh", "useradd") + `
useradd --system --user-group rollcall-envoy
install -m 644 -t /etc/rollcall packaging/config/envoy.yaml
install -D -m 644 -t /etc/rollcall/calls packaging/calls/envoy.yaml
install -D -m 644 -t /usr/lib/rollcall packaging/calls/calls.nft
rm -f /etc/resolv.conf; echo nameserver ` + pebble.CAHost + " >/etc/resolv.conf")
}
