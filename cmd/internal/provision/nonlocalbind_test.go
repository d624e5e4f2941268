package provision

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// rootWith returns a directory that stands in for "/", so that no test touches the real kernel.
func rootWith(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for path, text := range files {
		path = filepath.Join(root, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// initOutput applies only the kernel setting, below root, and returns what init prints.
func initOutput(t *testing.T, root string, request Request, m machine) string {
	t.Helper()
	m.bind = readBindState(root)
	p, err := decide(request, m)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	p.applyBindSetting(root, &out)
	printResult(&out, p, m)
	return out.String()
}

func TestNonlocalBindIsSetOnlyForContainersOnARealAddress(t *testing.T) {
	withoutEngine := emptyMachine()
	withoutEngine.engine = ""
	for name, tt := range map[string]struct {
		ip      netip.Addr
		machine machine
		want    bindSetting
	}{
		"new fleet":  {private, emptyMachine(), bindIPv4},
		"IPv6":       {netip.MustParseAddr("fd00::5"), emptyMachine(), bindIPv6},
		"moved":      {private, afterInit(t, Request{}, emptyMachine()), bindIPv4},
		"joined":     {netip.Addr{}, joinedMachine(joinclient.Upstream, client.Setup{}), bindIPv4},
		"loopback":   {netip.Addr{}, emptyMachine(), ""},
		"no engine":  {private, withoutEngine, ""},
		"only Envoy": {netip.Addr{}, joinedMachine(joinclient.Envoy, client.Setup{}), ""},
	} {
		root := rootWith(t, map[string]string{bindIPv4.procPath(): "0\n", bindIPv6.procPath(): "0\n"})
		out := initOutput(t, root, Request{IP: tt.ip}, tt.machine)
		state := readBindState(root)
		for _, s := range []bindSetting{bindIPv4, bindIPv6} {
			want := s == tt.want
			isExplained := strings.Contains(out, "Set "+string(s)+"=1") && strings.Contains(out, "sysctl -w "+string(s)+"=0")
			if state.inFile != tt.want || state.isOn[s] != want || isExplained != want {
				t.Errorf("%s: the machine has %+v, and init prints\n%s", name, state, out)
			}
		}
	}
}

func TestNonlocalBindRespectsWhatTheMachineHas(t *testing.T) {
	for name, tt := range map[string]struct {
		files          map[string]string
		want, unwanted string
	}{
		"opted out":      {map[string]string{bindIPv4.procPath(): "0\n", bindPath: ""}, "Created", "nonlocal"},
		"already on":     {map[string]string{bindIPv4.procPath(): "1\n"}, "rm -f " + bindPath, "sysctl -w"},
		"kernel refuses": {nil, "Warning: cannot set net.ipv4.ip_nonlocal_bind=1", bindPath},
	} {
		out := initOutput(t, rootWith(t, tt.files), Request{IP: private}, emptyMachine())
		if !strings.Contains(out, tt.want) || strings.Contains(out, tt.unwanted) {
			t.Errorf("%s: init prints\n%s", name, out)
		}
	}
}

func TestUndoStepsAreCommentsUnlikeTheNextCommand(t *testing.T) {
	out := initOutput(t, rootWith(t, map[string]string{bindIPv4.procPath(): "0\n"}), Request{IP: private}, emptyMachine())
	for _, command := range []string{"systemctl disable", "rollcall leave", "rm -rf", "rm -f", "sysctl -w"} {
		if strings.Count(out, command) != 1 || !strings.Contains(out, "\n# to undo: "+command) {
			t.Errorf("%s is not only in a comment:\n%s", command, out)
		}
	}
	if !strings.Contains(out, "\n    docker run") {
		t.Errorf("the next command cannot be pasted:\n%s", out)
	}
}
