package provision

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
)

// bindSetting is the kernel setting that lets a process bind an address which the machine does not have yet. Docker
// tries only once to publish a container's port at boot, whatever the restart policy. Without the setting, a container
// therefore stays down if its address comes late, as that of a VPN can.
type bindSetting string

const (
	bindIPv4 bindSetting = "net.ipv4.ip_nonlocal_bind"
	bindIPv6 bindSetting = "net.ipv6.ip_nonlocal_bind"

	// bindPath applies the setting at boot. Once the file exists, init leaves the setting alone, so the user can opt out.
	bindPath = localaddr.NonlocalBindFile

	// wasOnNote is a line of bindPath, which rollcall leave reads. Its text is stored, so it must not change.
	wasOnNote = "# The setting was already on before rollcall init.\n"
)

func (s bindSetting) procPath() string { return "/proc/sys/" + strings.ReplaceAll(string(s), ".", "/") }

// bindState is what a machine has of the settings.
type bindState struct {
	hasFile bool
	inFile  bindSetting          // The setting that bindPath turns on, if any.
	wasOn   bool                 // Whether that setting was on before init wrote the file.
	isOn    map[bindSetting]bool // The running kernel's values.
}

// readBindState reads the files below root, which is "/" outside tests.
func readBindState(root string) bindState {
	text, err := os.ReadFile(filepath.Join(root, bindPath)) // #nosec G304 -- The path is a constant.
	state := bindState{hasFile: !errors.Is(err, fs.ErrNotExist), isOn: make(map[bindSetting]bool)}
	state.wasOn = strings.Contains(string(text), wasOnNote)
	for _, s := range []bindSetting{bindIPv4, bindIPv6} {
		value, _ := os.ReadFile(filepath.Join(root, s.procPath())) // #nosec G304 -- The path is a constant.
		state.isOn[s] = strings.TrimSpace(string(value)) == "1"
		if strings.Contains(string(text), "\n"+string(s)+"=1") {
			state.inFile = s
		}
	}
	return state
}

// neededFor returns the setting to turn on for containers that are published on address, or "" if there is none.
func (b bindState) neededFor(address netip.Addr) bindSetting {
	switch {
	case b.hasFile, address.IsLoopback():
		return ""
	case address.Is6():
		return bindIPv6
	default:
		return bindIPv4
	}
}

// turnOn changes the running kernel before it writes the file, so that the next run completes an interrupted one.
func (s bindSetting) turnOn(root string) error {
	note := ""
	if readBindState(root).isOn[s] {
		note = wasOnNote
	}
	if err := os.WriteFile(filepath.Join(root, s.procPath()), []byte("1\n"), 0o600); err != nil {
		return err
	}
	path := filepath.Join(root, bindPath)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { // #nosec G301 -- This is the directory's usual mode.
		return err
	}
	return write{path, "# Written by rollcall init, so that containers start at boot even if their address comes late.\n" +
		"# To opt out, change the value to 0. rollcall init never overwrites this file.\n" + note + string(s) + "=1\n"}.save()
}

// applyBindSetting turns on the plan's setting, or removes it from the plan if that fails. A failure is only a warning,
// because the fleet works without the setting, and a system container may not change it.
func (p *plan) applyBindSetting(root string, out io.Writer) {
	if p.bind == "" {
		return
	}
	if err := p.bind.turnOn(root); err != nil {
		fmt.Fprintf(out, "Warning: cannot set %s=1: %v\nIf %s comes late at boot, as with a VPN, start the container "+
			"engine after it, or the containers stay down.\n", p.bind, err, p.address)
		p.bind = ""
		return
	}
	fmt.Fprintf(out, "Set %s=1 for the whole machine, so that containers start at boot even if %s comes late\nWrote %s\n",
		p.bind, p.address, bindPath)
}

// undoCommands returns the commands that revert turnOn. wasOn means that something else had turned the setting on.
func (s bindSetting) undoCommands(wasOn bool) []string {
	switch {
	case s == "":
		return nil
	case wasOn:
		return []string{"rm -f " + bindPath}
	default:
		return []string{"rm -f " + bindPath, "sysctl -w " + string(s) + "=0"}
	}
}
