package machines

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// awaitRestoreConfirmed waits until the status no longer reports a restore.
func awaitRestoreConfirmed(m *lan.Machines, host string) {
	m.T.Helper()
	harness.Eventually(m.T, func(ctx context.Context) error {
		out, err := m.TryScript(ctx, host, "rollcall status -o json || test $? = 5")
		if err == nil && strings.Contains(out, `"restored"`) {
			err = fmt.Errorf("the status still reports the restore:\n%s", out)
		}
		return err
	})
}

func TestBackupPageCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	const same, other = "TestReleaseRestoredServerBringsTheFleetBack", "TestLongRestoreOntoANewMachineKeepsTraffic"
	const packaged = "TestReleaseBothArchivesRestoreASiteOntoANewMachine"
	docs.AssertCovered(t, docs.BackupPage, docs.Commands(t, docs.BackupPage), map[string]string{
		"rollcall backup --data-dir /var/lib/rollcall fleet.tar.gz":  same,
		"rollcall restore --data-dir /var/lib/rollcall fleet.tar.gz": same,
		"rollcall status":                same,
		"rollcall machines revoke web-2": same,
		"rollcall dismiss restored":      same,
		"rollcall join 10.0.0.6":         other,
		"(umask 077; tar -czf config.tar.gz -C /etc/rollcall --exclude machine .)": packaged,
		"tar -xzf config.tar.gz -C /etc/rollcall":                                  packaged,
		"systemctl stop rollcall-eds":                                              "TestPackagedUsersCannotObtainTheCAKey",
		"systemctl enable --now rollcall-eds":                                      "TestReleaseIsReproducibleAndCanBeInstalled",
		"systemctl start rollcall-eds":                                             "TestPackagedUsersCannotObtainTheCAKey",
	})
}

func TestRestoreIsRefusedWhileAnotherServerRuns(t *testing.T) {
	harness.Parallel(t)
	const first, second = "10.0.0.5", "10.0.0.6"
	j := lan.New(t, first, second)
	server := j.StartFirstServer(first, "rollcall eds --ip "+first)
	j.Admit(harness.Binary, second, first, "second", "--role eds --yes --from "+second)
	j.Script(first, "rollcall backup fleet.tar.gz")
	// The command restores if the server is too slow to answer, so the attempt may have to be repeated.
	j.AwaitOutput(second, "rollcall restore fleet.tar.gz 2>&1 || true", "the EDS server at "+first+":8080 is running")
	j.StopServer(server)
	j.AssertOutput(second, "rollcall restore fleet.tar.gz", "Restored the backup")
}

func TestMachineWithNewerKeysRevealsARestoreFromCopiedFiles(t *testing.T) {
	harness.Parallel(t)
	const first, good, lost = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := lan.New(t, first, good, lost)
	server := j.StartFirstServer(first, "rollcall eds --ip "+first)
	j.Script(good, j.Script(first, "rollcall invite")+" --name web-1")
	j.Script(lost, j.Script(first, "rollcall invite")+" --name web-2")
	gossipKeys := func(dir string) string {
		_, keys, _ := strings.Cut("\n"+string(harness.ReadFile(t, filepath.Join(dir, "gossip.key"))), "\n#")
		_, keys, _ = strings.Cut(keys, "\n") // The first line is a comment.
		return keys
	}
	oldKeys := gossipKeys(j.JoinedDir(good))

	j.StopServer(server)
	copies := map[string]string{j.DataDir(first): t.TempDir(), j.JoinedDir(first): t.TempDir()}
	for dir, copied := range copies {
		must.NoError(t, os.CopyFS(copied, os.DirFS(dir)))
	}
	server = j.StartOn(first, "rollcall eds")
	j.AwaitOutput(first, "rollcall machines", "web-2")
	j.Script(first, "rollcall machines revoke web-2")
	j.Script(good, "rollcall join")
	newKeys := gossipKeys(j.JoinedDir(good))
	if newKeys == oldKeys {
		t.Fatal("the revocation has not changed the gossip key")
	}
	j.StopServer(server)
	for dir, copied := range copies {
		must.NoError(t, os.RemoveAll(dir))
		must.NoError(t, os.CopyFS(dir, os.DirFS(copied)))
	}

	j.StartOn(first, "rollcall eds")
	j.AwaitOutput(lost, "rollcall join", "web-2")
	j.Script(good, "rollcall join")
	const status = "rollcall status || test $? = 5"
	j.AwaitOutput(first, status, "the machine web-1 has a newer gossip key; later revocations may be lost")
	j.AwaitOutput(first, status, "web-1, web-2")
	j.Script(lost, "rollcall join")
	if gossipKeys(j.JoinedDir(lost)) != oldKeys {
		t.Error("the server has taken a key from a machine")
	}
	j.Script(good, "rollcall join")
	if gossipKeys(j.JoinedDir(good)) != newKeys {
		t.Error("the server has taken a stamp from a machine, which made it accept the older key")
	}

	j.Script(first, "rollcall confirm restored")
	awaitRestoreConfirmed(j, first)
	j.AwaitOutput(good, "rollcall join; cat /etc/rollcall/machine/gossip.key", strings.TrimSpace(oldKeys))
}

func TestRestoreReadmitsNoRevokedOperatorToWrite(t *testing.T) {
	harness.Parallel(t)
	const first, desk, stolen = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	const change = "rollcall route set shop.example.org shop --ahead"
	j := lan.New(t, first, desk, stolen)
	server := j.StartFirstServer(first, "rollcall eds --ip "+first)
	j.Script(desk, j.Script(first, "rollcall invite --role operator")+" --name desk")
	j.Script(stolen, j.Script(first, "rollcall invite --role operator")+" --name stolen")
	j.Script(first, "rollcall backup fleet.tar.gz; rollcall machines revoke stolen --yes")
	restore := func() {
		j.Script(first, "rollcall restore fleet.tar.gz")
		server = j.StartOn(first, "rollcall eds")
		j.AwaitOutput(desk, "rollcall machines", "desk")
	}

	j.StopServer(server)
	restore()
	j.AssertOutput(desk, "! "+change+" 2>&1", "`rollcall dismiss restored`")
	j.Script(first, "rollcall dismiss restored")
	j.Script(desk, change)
	j.AssertOutput(stolen, "! "+change+" 2>&1", "revoked")

	j.StopServer(server)
	must.NoError(t, os.RemoveAll(j.DataDir(first)))
	restore()
	for _, command := range []string{change, "rollcall dismiss restored", "rollcall invite --role operator"} {
		j.AssertOutput(stolen, "! "+command+" 2>&1", "on an EDS server's machine")
	}
	j.AssertOutput(first, "! rollcall invite --role eds --yes --from 10.0.0.6 2>&1", "`rollcall dismiss restored`")
}
