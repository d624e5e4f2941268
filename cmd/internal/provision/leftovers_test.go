package provision

import (
	"strings"
	"testing"
)

func describeLeftovers(t *testing.T, files map[string]string, running ...string) string {
	t.Helper()
	var out strings.Builder
	readLeftovers(rootWith(t, files), running).print(&out)
	return out.String()
}

func TestLeftoversComeWithTheCommandsThatRemoveThem(t *testing.T) {
	const wants = "/etc/systemd/system/multi-user.target.wants/"
	out := describeLeftovers(t, map[string]string{
		wants + "rollcall-eds.service": "",
		wants + "rollcall@web.service": "",
		wants + "docker.service":       "",
		defaultDataDir + "/database":   "",
		envoyStateDir + "/key":         "",
		bindPath:                       "# A comment.\nnet.ipv4.ip_nonlocal_bind=1\n",
	}, "rollcall-eds.service", "rollcall-envoy.service", "rollcall-renew.service")
	for _, command := range []string{
		"systemctl disable --now rollcall-eds rollcall-envoy rollcall@web",
		"rm -rf /var/lib/rollcall", "rm -rf /var/lib/rollcall-envoy", "sysctl -w net.ipv4.ip_nonlocal_bind=0",
	} {
		if !strings.Contains(out, "\n    "+command+"\n") {
			t.Errorf("%q is missing from\n%s", command, out)
		}
	}
}

func TestWorkstationHasNoLeftovers(t *testing.T) {
	if out := describeLeftovers(t, nil); out != "" {
		t.Errorf("got\n%s", out)
	}
}

func TestUsersOwnDataDirectoryIsListedButNotOfferedForDeletion(t *testing.T) {
	out := describeLeftovers(t, map[string]string{edsPath: "data-dir: /srv\n", "/srv/database": ""})
	if !strings.Contains(out, "remain in /srv") || strings.Contains(out, "rm ") {
		t.Errorf("got\n%s", out)
	}
}

func TestLeaveTurnsOffOnlyAKernelSettingThatInitTurnedOn(t *testing.T) {
	for before, wantReset := range map[string]bool{"0\n": true, "1\n": false} {
		root := rootWith(t, map[string]string{bindIPv4.procPath(): before})
		initOutput(t, root, Request{IP: private}, emptyMachine())
		var out strings.Builder
		readLeftovers(root, nil).print(&out)
		if !strings.Contains(out.String(), "rm -f "+bindPath) || strings.Contains(out.String(), "sysctl -w") != wantReset {
			t.Errorf("the value before init was %q, and leave prints\n%s", before, &out)
		}
	}
}
