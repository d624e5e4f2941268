package main

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/auth/keyfile"
)

// invokeWithStderr runs rollcall in this process and returns both of its outputs.
func invokeWithStderr(t *testing.T, args ...string) (out, errs string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	root := newRoot()
	root.SetArgs(args)
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	if err := root.ExecuteContext(t.Context()); err != nil {
		t.Fatalf("rollcall %q: %v", args, err)
	}
	return stdout.String(), stderr.String()
}

// writeTestFile is a file with this text.
func writeTestFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func wantForm(t *testing.T, what, got, form string) {
	t.Helper()
	if !regexp.MustCompile("^" + form + "\n$").MatchString(got) {
		t.Errorf("%s is %q, want %s and no more", what, got, form)
	}
}

// What is secret goes to standard output, what others are to have to standard error,
// a line each, and the files made of them are what the flags take.
func TestKeygenPrintsWhatTheFlagsTake(t *testing.T) {
	const b64 = `[A-Za-z0-9+/]{43}=` // of 32 bytes
	t.Run("gossip", func(t *testing.T) {
		out, errs := invokeWithStderr(t, "keygen", "gossip")
		wantForm(t, "the key", out, b64)
		keys, err := gossip.ReadKeyFile(writeTestFile(t, out))
		if err != nil || len(keys) != 1 || errs != "" {
			t.Errorf("%d keys, %v, standard error %q", len(keys), err, errs)
		}
	})
	t.Run("service", func(t *testing.T) {
		out, errs := invokeWithStderr(t, "keygen", "service", "payments")
		wantForm(t, "the private key", out, "service-private-key payments "+b64)
		wantForm(t, "the public line", errs, "payments "+b64)
		name, key, err := keyfile.ReadService(writeTestFile(t, out))
		if err != nil || name != "payments" {
			t.Fatalf("--service-key reads %q, %v", name, err)
		}
		services, err := keyfile.ReadServices(writeTestFile(t, errs))
		if err != nil {
			t.Fatal(err)
		}
		if keys, _ := services.KeysFor("payments"); len(keys) != 1 || !keys[0].Equal(key.Public()) {
			t.Error("the two do not belong together")
		}
	})
	t.Run("eds", func(t *testing.T) {
		out, errs := invokeWithStderr(t, "keygen", "eds")
		wantForm(t, "the private key", out, "eds-private-key "+b64)
		wantForm(t, "the public key", errs, "eds-public-key "+b64)
		key, err := keyfile.ReadEDS(writeTestFile(t, out))
		if err != nil {
			t.Fatal(err)
		}
		public, err := keyfile.ReadEDSPublic(writeTestFile(t, errs))
		if err != nil || !slices.EqualFunc(public, []ed25519.PublicKey{key.Public().(ed25519.PublicKey)}, func(a, b ed25519.PublicKey) bool { return a.Equal(b) }) {
			t.Errorf("the two do not belong together: %v", err)
		}
	})
	for _, role := range []auth.Role{auth.Viewer, auth.Operator} {
		t.Run("token of "+string(role), func(t *testing.T) {
			out, errs := invokeWithStderr(t, "keygen", "token", "--role", string(role), "--name", "alice")
			wantForm(t, "the token", out, `rollcall_[A-Za-z0-9_-]{43}`)
			wantForm(t, "the line", errs, string(role)+" alice [0-9a-f]{64}")
			tokens, err := auth.ParseTokens([]byte(errs))
			if err != nil {
				t.Fatal(err)
			}
			if id, ok := tokens.Find(strings.TrimSpace(out)); !ok || id != (auth.Identity{Name: "alice", Role: role}) {
				t.Errorf("the token is of %+v, %t", id, ok)
			}
		})
	}
}

func TestKeygenNamesTheServicesOfARegistrar(t *testing.T) {
	_, line := invokeWithStderr(t, "keygen", "token", "--role", "registrar", "--name", "ci", "--services", "web, shop")
	wantForm(t, "the line", line, "registrar ci [0-9a-f]{64} web,shop")
	if _, err := auth.ParseTokens([]byte(line)); err != nil {
		t.Error(err)
	}
}

func TestKeygenPrintsNothingWhenItIsAskedWrongly(t *testing.T) {
	for line, want := range map[string]string{
		"keygen service":                      "want",
		"keygen service a/b":                  `"a/b"`,
		"keygen service a#b":                  "comment",
		"keygen token --role viewer":          "--name is missing",
		"keygen token --role root --name ann": `--role: role "root"`,
		"keygen token --name ":                "--name: ",

		"keygen token --role registrar --name ci --services a/b": `--services: service name "a/b"`,

		"keygen eds now":       "unknown command",
		"certs init --life 0s": "--life is 0s",
	} {
		out, err := invoke(t, strings.Split(line, " ")...)
		var usage cli.UsageError
		if !errors.As(err, &usage) || !strings.Contains(err.Error(), want) || out != "" {
			t.Errorf("%s: it prints %q and fails with %T %v, want a mistake with %q", line, out, err, err, want)
		}
	}
}

func TestCertsInitSaysHowToUseWhatItMade(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	out, errs := invokeWithStderr(t, "certs", "init", "--dir", dir, "--host", "eds-1.internal")
	want := strings.ReplaceAll(`These certificates are for testing only. For a real fleet, keep the CA's key elsewhere.

rollcall eds --xds-cert DIR/eds.pem --xds-key DIR/eds-key.pem --xds-client-ca DIR/ca.pem
rollcall envoy run --tls-ca DIR/ca.pem --tls-cert DIR/envoy.pem --tls-key DIR/envoy-key.pem
`, "DIR", dir)
	if out != want || errs != "" {
		t.Errorf("it prints %q and %q, want %q", out, errs, want)
	}
	modes := make(map[string]os.FileMode)
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		modes[e.Name()] = info.Mode().Perm()
	}
	for _, name := range []string{"ca", "eds", "envoy", "operator"} {
		if modes[name+".pem"]&^0o644 != 0 || modes[name+"-key.pem"] != 0o600 {
			t.Errorf("%s.pem has mode %o, its key %o", name, modes[name+".pem"], modes[name+"-key.pem"])
		}
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 || len(modes) != 8 {
		t.Errorf("the folder has mode %o and %d files, %v", info.Mode().Perm(), len(modes), err)
	}
	if out, err := invoke(t, "certs", "init", "--dir", dir); err == nil || out != "" || !strings.Contains(err.Error(), "already exists") {
		t.Errorf("made again over the first it prints %q, %v", out, err)
	}
}

func TestKeygenMakesOnlyAWorldReadableSecretPrivate(t *testing.T) {
	create := func(mode os.FileMode) *os.File {
		file, err := os.Create(filepath.Join(t.TempDir(), "file"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = file.Close() })
		if err := file.Chmod(mode); err != nil {
			t.Fatal(err)
		}
		return file
	}
	for _, line := range []string{"gossip", "eds", "service payments", "token --name alice"} {
		for before, want := range map[os.FileMode]os.FileMode{0o644: 0o600, 0o666: 0o600, 0o640: 0o640} {
			secret, public := create(before), create(0o644)
			root := newRoot()
			root.SetArgs(strings.Fields("keygen " + line))
			root.SetOut(secret)
			root.SetErr(public)
			if err := root.ExecuteContext(t.Context()); err != nil {
				t.Fatal(err)
			}
			if info, err := secret.Stat(); err != nil || info.Mode() != want || info.Size() == 0 {
				t.Errorf("keygen %s leaves a file of mode %o as %+v (%v), want mode %o", line, before, info, err, want)
			}
			if info, err := public.Stat(); err != nil || info.Mode() != 0o644 {
				t.Errorf("keygen %s changes the file on standard error to %+v (%v)", line, info, err)
			}
		}
	}
}
