package provision

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func TestUnitIsEnabledIfInitEndsWhileItStarts(t *testing.T) {
	// This systemctl records its arguments, and ends the run as soon as it is asked for a new process.
	const systemctl = "#!/bin/sh\necho \"$*\" >>\"$0.log\"\n[ \"$1\" = enable ]\n"
	for verb, command := range map[verb]string{start: "restart", restart: "restart", reloadUnit: "reload"} {
		t.Run(string(verb), func(t *testing.T) {
			bin := t.TempDir()
			if err := os.WriteFile(filepath.Join(bin, "systemctl"), []byte(systemctl), 0o700); err != nil {
				t.Fatal(err)
			}
			t.Setenv("PATH", bin)

			err := bringUp(t.Context(), plan{}, step{unit: envoyUnit, needsEnable: true, verb: verb}, joinclient.Dir(t.TempDir()))
			if err == nil {
				t.Fatal("the run has not ended")
			}
			log, err := os.ReadFile(filepath.Join(bin, "systemctl.log"))
			if err != nil {
				t.Fatal(err)
			}
			want := "enable --quiet -- rollcall-envoy\n" + command + " -- rollcall-envoy"
			if got := strings.TrimSpace(string(log)); got != want {
				t.Errorf("systemctl was called with\n%s\nwant\n%s", got, want)
			}
		})
	}
}
