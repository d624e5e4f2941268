package provision

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestSuggestedContainerReturnsAfterAReboot(t *testing.T) {
	const docker, podman = "docker run -d --restart unless-stopped ", "podman run -d --restart always "
	for name, tt := range map[string]struct {
		facts                   podmanFacts
		wantCommand             string
		wantEnable, wantWarning bool
	}{
		"Docker":               {podmanFacts{}, docker, false, false},
		"Podman":               {podmanFacts{isEngine: true}, podman, true, true},
		"Podman with its unit": {podmanFacts{isEngine: true, startsAtBoot: true}, podman, false, true},
	} {
		m := emptyMachine()
		m.podman = tt.facts
		out := initOutput(t, t.TempDir(), Request{}, m)
		saysEnable := strings.Contains(out, "systemctl enable --now podman-restart.service\n")
		warns := strings.Contains(out, "a stopped container returns at the next boot")
		if !strings.Contains(out, tt.wantCommand) || saysEnable != tt.wantEnable || warns != tt.wantWarning {
			t.Errorf("%s: init prints\n%s", name, out)
		}
	}
}

func TestPodmanIsRecognisedBehindALink(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.WriteFile("podman.sock", nil, 0o600), os.Symlink("podman.sock", "link.sock")); err != nil {
		t.Fatal(err)
	}
	for socket, want := range map[string]bool{
		"podman.sock": true, "link.sock": true, "unix://link.sock": true, "docker.sock": false, "": false,
	} {
		if got := isPodmanSocket(socket); got != want {
			t.Errorf("isPodmanSocket(%q) = %v, want %v", socket, got, want)
		}
	}
}
