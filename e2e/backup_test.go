package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const backupPage = "docs/backup.md"

// dataDirOf returns the default --data-dir of a host.
func (j joinHosts) dataDirOf(host string) string { return filepath.Join(j.home, host, "rollcall") }

// stopServer stops an EDS server in an orderly way.
func (j joinHosts) stopServer(server *localfleet.Process) {
	j.t.Helper()
	must(j.t, 0, server.Stop(testContext(j.t, waitTimeout)))
}

// awaitRestoreConfirmed waits until the status no longer reports a restore.
func (j joinHosts) awaitRestoreConfirmed(host string) {
	j.t.Helper()
	must(j.t, 0, localfleet.Eventually(testContext(j.t, waitTimeout), func(ctx context.Context) error {
		out, err := j.tryScript(ctx, host, "rollcall status -o json || test $? = 5")
		if err == nil && strings.Contains(out, `"restored"`) {
			err = fmt.Errorf("the status still reports the restore:\n%s", out)
		}
		return err
	}))
}

func TestBackupPageCommandsAreCovered(t *testing.T) {
	t.Parallel()
	const same, other = "TestLongRestoredServerBringsTheFleetBack", "TestLongRestoreOntoANewMachineKeepsTraffic"
	assertCommandsCovered(t, backupPage, commandsOf(t, backupPage), map[string]string{
		"rollcall backup --data-dir /var/lib/rollcall fleet.tar.gz":  same,
		"rollcall restore --data-dir /var/lib/rollcall fleet.tar.gz": same,
		"rollcall status":                     same,
		"rollcall machines revoke web-2":      same,
		"rollcall dismiss restored":           same,
		"rollcall join 10.0.0.6":              other,
		"systemctl stop rollcall-eds":         "TestPackagedUsersCannotObtainTheCAKey",
		"systemctl enable --now rollcall-eds": "TestLongReleaseIsReproducibleAndCanBeInstalled",
		"systemctl start rollcall-eds":        "TestPackagedUsersCannotObtainTheCAKey",
	})
}

func TestRestoreIsRefusedWhileAnotherServerRuns(t *testing.T) {
	t.Parallel()
	const first, second = "10.0.0.5", "10.0.0.6"
	j := joinHosts{newReadmeHosts(t, first, second)}
	server := j.startFirstServer(first, "rollcall eds --ip "+first)
	j.admit(binary, second, first, "second", "--role eds --yes --from "+second)
	j.script(first, "rollcall backup fleet.tar.gz")
	// The command restores if the server is too slow to answer, so the attempt may have to be repeated.
	j.awaitOutput(second, "rollcall restore fleet.tar.gz 2>&1 || true", "the EDS server at "+first+":8080 is running")
	j.stopServer(server)
	j.requireOutput(second, "rollcall restore fleet.tar.gz", "Restored the backup")
}

func TestMachineThatIsAheadRevealsCopiedFiles(t *testing.T) {
	t.Parallel()
	const first, good, lost = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := joinHosts{newReadmeHosts(t, first, good, lost)}
	server := j.startFirstServer(first, "rollcall eds --ip "+first)
	j.script(good, j.script(first, "rollcall invite")+" --name web-1")
	j.script(lost, j.script(first, "rollcall invite")+" --name web-2")
	gossipKeys := func(dir string) string {
		_, keys, _ := strings.Cut("\n"+string(mustFunc(os.ReadFile(filepath.Join(dir, "gossip.key")))(t)), "\n#")
		_, keys, _ = strings.Cut(keys, "\n") // The first line is a comment.
		return keys
	}
	oldKeys := gossipKeys(j.folder(good))

	j.stopServer(server)
	copies := map[string]string{j.dataDirOf(first): t.TempDir(), j.folder(first): t.TempDir()}
	for dir, copied := range copies {
		must(t, 0, os.CopyFS(copied, os.DirFS(dir)))
	}
	server = j.startOn(first, "rollcall eds")
	j.awaitOutput(first, "rollcall machines", "web-2")
	j.script(first, "rollcall machines revoke web-2")
	j.script(good, "rollcall join")
	newKeys := gossipKeys(j.folder(good))
	if newKeys == oldKeys {
		t.Fatal("the revocation has not changed the gossip key")
	}
	j.stopServer(server)
	for dir, copied := range copies {
		must(t, 0, os.RemoveAll(dir))
		must(t, 0, os.CopyFS(dir, os.DirFS(copied)))
	}

	j.startOn(first, "rollcall eds")
	j.awaitOutput(lost, "rollcall join", "web-2")
	j.script(good, "rollcall join")
	const status = "rollcall status || test $? = 5"
	j.awaitOutput(first, status, "the machine web-1 has a newer gossip key; later revocations may be lost")
	j.awaitOutput(first, status, "web-1, web-2")
	j.script(lost, "rollcall join")
	if gossipKeys(j.folder(lost)) != oldKeys {
		t.Error("the server has taken a key from a machine")
	}
	j.script(good, "rollcall join")
	if gossipKeys(j.folder(good)) != newKeys {
		t.Error("the server has taken a stamp from a machine, which made it accept the older key")
	}

	j.script(first, "rollcall confirm restored")
	j.awaitRestoreConfirmed(first)
	j.awaitOutput(good, "rollcall join; cat /etc/rollcall/machine/gossip.key", strings.TrimSpace(oldKeys))
}
