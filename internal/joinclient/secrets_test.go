package joinclient_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/joinclient/jointest"
)

// joinSharedDir joins with the role eds, in a directory that is set up for a group as the packages do it.
func joinSharedDir(t *testing.T) (*jointest.Server, joinclient.Dir) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "machine")
	for _, path := range []string{dir, filepath.Join(dir, "private")} {
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, 0o770|fs.ModeSetgid); err != nil {
			t.Fatal(err)
		}
	}
	ca := jointest.NewAuthority(t)
	s := jointest.Start(t, ca, jointest.Loopback)
	s.Set(func(r *joinclient.Response) { r.Role, r.Authority = joinclient.EDS, []byte("secrets") })
	if _, err := joinclient.Dir(dir).Join(t.Context(), joinclient.Options{Server: s.Addr, Token: ca.Token()}); err != nil {
		t.Fatal(err)
	}
	return s, joinclient.Dir(dir)
}

func requireAuthority(t *testing.T, dir joinclient.Dir, want string) {
	t.Helper()
	if got, err := dir.Authority(); err != nil || string(got) != want {
		t.Fatalf("the CA's secrets are %q (%v), want %q", got, err, want)
	}
	info, err := os.Stat(filepath.Join(string(dir), "authority"))
	if want != "" && (err != nil || info.Mode().Perm() != 0o600) {
		t.Fatalf("the file is %v (%v), want mode 0600", info, err)
	}
}

func TestOnlyTheEDSServerChangesTheAuthorityAfterJoining(t *testing.T) {
	s, dir := joinSharedDir(t)
	requireAuthority(t, dir, "secrets")
	s.Set(func(r *joinclient.Response) { r.Authority = nil })
	if _, err := dir.Renew(t.Context()); err != nil {
		t.Fatal(err)
	}
	requireAuthority(t, dir, "secrets")

	// Earlier releases wrote the file with this mode.
	if err := os.Chmod(filepath.Join(string(dir), "authority"), 0o640); err != nil {
		t.Fatal(err)
	}
	for _, content := range []string{"secrets", "secrets with a new CA"} {
		if err := dir.UpdateAuthority([]byte(content)); err != nil {
			t.Fatal(err)
		}
		requireAuthority(t, dir, content)
	}

	if err := dir.Leave(); err != nil {
		t.Fatal(err)
	}
	if err := dir.UpdateAuthority([]byte("secrets")); err != nil {
		t.Fatal(err)
	}
	requireAuthority(t, dir, "")
}

func TestAuthorityIsNotUpdatedOnceLeavingHasBegun(t *testing.T) {
	_, dir := joinSharedDir(t)
	if err := os.Remove(filepath.Join(string(dir), "machine.yaml")); err != nil { // This is the first step of Leave.
		t.Fatal(err)
	}
	if err := dir.UpdateAuthority([]byte("secrets with a new CA")); err != nil {
		t.Fatal(err)
	}
	requireAuthority(t, dir, "secrets")
}

func TestAuthorityIsUpdatedWithoutAccessToTheLock(t *testing.T) {
	_, dir := joinSharedDir(t)
	// Not even root can open a directory for writing.
	lock := filepath.Join(string(dir), ".lock")
	if err := errors.Join(os.Remove(lock), os.Mkdir(lock, 0o700)); err != nil {
		t.Fatal(err)
	}
	if err := dir.UpdateAuthority([]byte("secrets with a new CA")); err != nil {
		t.Fatal(err)
	}
	requireAuthority(t, dir, "secrets with a new CA")
}

func TestLeavingDuringAnUpdateOfTheAuthorityRemovesEveryFile(t *testing.T) {
	path := t.TempDir()
	dir := joinclient.Dir(path)
	for round := range 500 {
		for _, name := range []string{"authority", "machine.yaml"} {
			if err := os.WriteFile(filepath.Join(path, name), []byte("old"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		updated := make(chan error)
		go func() { updated <- dir.UpdateAuthority([]byte("new")) }()
		if err := errors.Join(dir.Leave(), <-updated); err != nil {
			t.Errorf("round %d: %v", round, err)
		}
		if entries, err := os.ReadDir(path); err != nil || len(entries) > 0 {
			t.Fatalf("round %d: after leaving, the directory has %v (%v)", round, entries, err)
		}
	}
}

func TestMachineKeyIsStoredInTheDirectoryThatUnitsHide(t *testing.T) {
	_, dir := joinSharedDir(t)
	link, private := filepath.Join(string(dir), "machine-key.pem"), filepath.Join(string(dir), "private")
	if target, err := os.Readlink(link); err != nil || target != "private/machine-key.pem" {
		t.Errorf("the key links to %q (%v), want private/machine-key.pem", target, err)
	}
	if info, err := os.Stat(link); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("the key is %v (%v), want mode 0640 so that Envoy can read it", info, err)
	}
	if err := dir.Leave(); err != nil {
		t.Fatal(err)
	}
	if entries, err := os.ReadDir(private); err != nil || len(entries) > 0 {
		t.Errorf("after leaving, the private directory has %v (%v), want it to exist and be empty", entries, err)
	}
}
