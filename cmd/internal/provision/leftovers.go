package provision

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// envoyStateDir is where the unit rollcall-envoy keeps the sites' certificates and keys.
const envoyStateDir = "/var/lib/rollcall-envoy"

// leftovers is what a machine still has of its fleet once its credentials are gone.
type leftovers struct {
	units       []string // The services that run, or that start at boot.
	dataDir     string   // The EDS server's directory, or "" if it holds nothing.
	hasSiteKeys bool
	bind        bindState
}

// PrintLeftovers lists the units, keys and kernel settings that remain after rollcall leave, with the commands that
// remove them. It omits what it cannot read, because the machine has left either way.
func PrintLeftovers(ctx context.Context, out io.Writer) {
	var running []string
	if systemd.IsRunning() {
		running, _ = systemd.Services(ctx, "rollcall-*", "rollcall@*")
	}
	readLeftovers("/", running).print(out)
}

// readLeftovers reads the files below root, which is "/" outside tests.
func readLeftovers(root string, running []string) leftovers {
	l := leftovers{hasSiteKeys: hasEntries(filepath.Join(root, envoyStateDir)), bind: readBindState(root)}
	enabled, _ := filepath.Glob(filepath.Join(root, `etc/systemd/system/*.wants/rollcall[\-@]*.service`))
	for _, path := range slices.Concat(running, enabled) {
		if unit := strings.TrimSuffix(filepath.Base(path), ".service"); unit != "rollcall-renew" { // It exits by itself.
			l.units = append(l.units, unit)
		}
	}
	slices.Sort(l.units)
	l.units = slices.Compact(l.units)
	config, _ := readFile(filepath.Join(root, edsPath), parseYAML) // Without the file, the default directory applies.
	if dir := (machine{eds: config}).dataDir(); hasEntries(filepath.Join(root, dir)) {
		l.dataDir = dir
	}
	return l
}

func hasEntries(dir string) bool {
	entries, _ := os.ReadDir(dir)
	return len(entries) > 0
}

func (l leftovers) print(out io.Writer) {
	var advice []string
	add := func(text string, commands ...string) { advice = append(advice, text+indent(commands)) }
	if len(l.units) > 0 {
		add("These units still run, or start at boot. An Envoy keeps serving old endpoints, so take the machine out of "+
			"DNS, and then run:", "systemctl disable --now "+strings.ReplaceAll(strings.Join(l.units, " "), `\`, `\\`))
	}
	switch {
	case l.dataDir == "":
	case isPackagedStateDir(l.dataDir):
		add("The fleet's keys and database remain. Unless this is the last copy of a fleet that you still need, run:",
			"rm -rf "+l.dataDir)
	default:
		advice = append(advice, "The fleet's keys and database remain in "+l.dataDir+". Delete them, unless they are "+
			"the last copy of a fleet that you still need.")
	}
	if l.hasSiteKeys {
		add("Envoy's copies of the sites' private keys remain. To delete them, run:", "rm -rf "+envoyStateDir)
	}
	if l.bind.inFile != "" {
		add("rollcall init has changed a kernel setting. Unless other software needs it, run:",
			l.bind.inFile.undoCommands(l.bind.wasOn)...)
	}
	if len(advice) > 0 {
		fmt.Fprintf(out, "\nIf you are retiring this machine, and not joining again:\n%s\n", strings.Join(advice, "\n"))
	}
}
