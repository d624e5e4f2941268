package install

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The test loses the only machine of a fleet, and follows "Restore onto a new machine" on one with another address.
func TestReleaseBothArchivesRestoreASiteOntoANewMachine(t *testing.T) {
	harness.Parallel(t)
	lost, replacement := rentTwoMachines(t)
	f := lost.fleet
	production := func(prefix string) string { return docs.Command(t, docs.ProductionPage, prefix) }
	for _, prefix := range []string{"apt install", "rollcall init --ip", "rollcall route set", "docker run"} {
		lost.sh(production(prefix))
	}
	lost.awaitSite(1, time.Now())

	lost.sh(strings.Join(docs.Commands(t, docs.BackupPage+"#Make a backup"), "\n"))
	for _, archive := range []string{"fleet.tar.gz", "config.tar.gz"} {
		if mode := lost.sh("stat -c %a " + archive); mode != "600" {
			t.Errorf("%s has the mode %s, want 600", archive, mode)
		}
		encoded := lost.sh("base64 " + archive)
		must.Get(replacement.RunWithInput(harness.Context(t), []byte(encoded), "sh", "-c", "base64 -d >/root/"+archive))(t)
	}
	must.NoError(t, f.Network.Cut(t.Context(), f.Index[lost.host], true))

	const section = docs.BackupPage + "#Restore onto a new machine"
	replacement.sh(docs.Command(t, docs.InstallPage, "apt install"))
	replacement.sh(docs.Command(t, section, "tar"))
	replacement.sh("sed -i 's/^ip: .*/ip: " + replacement.host + "/' /etc/rollcall/eds.yaml")
	replacement.sh(docs.CodeBlockWith(t, section, "sh", "rollcall restore"))
	replacement.sh("systemctl enable --now rollcall-agent rollcall-envoy")
	start := time.Now()
	replacement.sh(strings.ReplaceAll(production("docker run"), lost.host, replacement.host))
	// The server answers no Envoy for two minutes, in which it waits for the agent of the lost machine.
	caller := replacement.caller()
	must.NoError(t, localfleet.Eventually(harness.ContextFor(t, 2*time.Minute+3*harness.Timeout), func(ctx context.Context) error {
		return caller.Get(ctx).Failure()
	}))
	t.Log("the site was back after", replacement.awaitSite(1, start))
	if orders := strings.Count(f.CA.Log(), "Added order"); orders != 1 {
		t.Errorf("the CA has received %d orders, want only the one from before the backup", orders)
	}
}
