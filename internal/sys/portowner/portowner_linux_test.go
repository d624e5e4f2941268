package portowner

import (
	"io/fs"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
)

func TestOnlyASocketOfAnotherCgroupIsEvidence(t *testing.T) {
	ids := map[string]uint64{
		"init.scope":                                2,
		"system.slice/cups.socket":                  3,
		"system.slice/private.service":              4,
		"system.slice/docker-abc.scope":             5,
		"system.slice/docker-abc.scope/init.scope":  6,
		"system.slice/docker-abc.scope/web":         7,
		"system.slice/docker-def.scope":             8,
		"machine.slice/libpod-pod1.scope/container": 9,
	}
	hierarchy := fstest.MapFS{}
	for name, id := range ids {
		hierarchy[name] = &fstest.MapFile{Mode: fs.ModeDir, Sys: &syscall.Stat_t{Ino: id}}
	}
	const docker, podman = "abc", "pod1"
	for name, c := range map[string]struct {
		container, listener string
		isEvidence          bool
	}{
		"a service of the machine":             {docker, "system.slice/private.service", true},
		"another container":                    {docker, "system.slice/docker-def.scope", true},
		"systemd's socket under Docker":        {docker, "system.slice/cups.socket", true},
		"a service under Podman":               {podman, "system.slice/private.service", true},
		"the container itself":                 {docker, "system.slice/docker-abc.scope", false},
		"a unit of a container's init":         {docker, "system.slice/docker-abc.scope/web", false},
		"socket activation under Podman":       {podman, "init.scope", false},
		"a cgroup that was removed":            {docker, "gone", false},
		"a container without a visible cgroup": {"xyz", "system.slice/private.service", false},
	} {
		id, exists := ids[c.listener]
		if !exists {
			id = 99
		}
		cgroup := findOther(hierarchy, c.container, id)
		found := cgroup != ""
		if found != c.isEvidence || (found && cgroup != "/"+c.listener) {
			t.Errorf("%s: got %q and %t, want %t", name, cgroup, found, c.isEvidence)
		}
	}
}

func TestKernelReportsACgroupOnlyForAnAddressThatAcceptsConnections(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	addr := netip.MustParseAddrPort(listener.Addr().String())
	id, err := listenerCgroup(addr)
	if err != nil && strings.Contains(err.Error(), "does not report") {
		t.Skip("this kernel is older than 5.9")
	}
	if err != nil || id == 0 {
		t.Errorf("the listener's cgroup is %d (%v)", id, err)
	}
	if id, err := listenerCgroup(netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), addr.Port())); err == nil {
		t.Errorf("another address has the cgroup %d", id)
	}
}
