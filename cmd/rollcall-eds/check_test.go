package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

func TestCheckRefusesWhatAStartRefuses(t *testing.T) {
	dir := t.TempDir()
	garbled := filepath.Join(dir, "garbled")
	if err := os.WriteFile(garbled, []byte("- [what"), 0o600); err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(dir, "web.yaml")
	if err := os.WriteFile(config, []byte("service: web\nport: 1\nprogram: [/no/such/program]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"eds --guard 2",
		"eds --http 127.0.0.1:0 --xds 127.0.0.1:0 --gossip 127.0.0.1:0 --service-keys " + garbled,
		"run --service s --port 1 --health-interval -1s -- true",
		"run --service s --port 1 --tag long=" + strings.Repeat("x", 600) + " -- true",
		"run --service s --port 1 --restart always -- true",
		"run --service s --port 1 -- no-such-program",
		"run --config " + config,
		"upstream -p 0 --tag x=" + strings.Repeat("x", 190) + " --tag y=" + strings.Repeat("y", 190) + " --tag z=" + strings.Repeat("z", 190),
		"register --service s --address 127.0.0.1:1 --start-timeout -1s",
		"register --service s --address 127.0.0.1:1 --service-key " + garbled,
	} {
		t.Setenv("ROLLCALL_LOG_LEVEL", "error")
		t.Setenv("ROLLCALL_DATA_DIR", t.TempDir())
		_, refused := invoke(t, strings.Fields(line)...)
		command, flags, _ := strings.Cut(line, " ")
		said, err := invoke(t, append([]string{command, "--check"}, strings.Fields(flags)...)...)
		var usage cli.UsageError
		if refused == nil || !errors.As(err, &usage) || !strings.HasSuffix(refused.Error(), err.Error()) || said != "" {
			t.Errorf("%.100s\nstart: %v\ncheck: %v, %s", line, refused, err, said)
		}
	}
}

// The file of --notify names secrets, as flags do.
func TestStrictFilesAreThoseThatAFileNames(t *testing.T) {
	dir := t.TempDir()
	notify, secret := filepath.Join(dir, "notify.yaml"), filepath.Join(dir, "header")
	line := []string{"eds", "--check", "--strict-files", "--data-dir", filepath.Join(dir, "data"), "--notify", notify}
	if err := errors.Join(os.WriteFile(notify, []byte("webhook: https://a.test\nauthorization_file: header"), 0o600), os.WriteFile(secret, []byte("x"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := invoke(t, line...); err != nil {
		t.Errorf("with a secret of its own: %v", err)
	}
	if err := os.Chmod(secret, 0o604); err != nil {
		t.Fatal(err)
	}
	if _, err := invoke(t, line...); err == nil || !strings.Contains(err.Error(), "--notify "+secret+", a secret: chmod 600") {
		t.Errorf("with a secret that every user can read: %v", err)
	}
}

func TestCheckStartsNothing(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	for _, line := range []string{
		"eds --check --data-dir " + data,
		"upstream --check -p 0",
		"run --check --service s --port 1 -- mkdir " + data,
		"register --check --service s --address 127.0.0.1:1 --health exec:mkdir${IFS}" + data,
	} {
		said, err := invoke(t, strings.Fields(line)...)
		if command, _, _ := strings.Cut(line, " "); err != nil || said != "ok: rollcall "+command+" would start\n" {
			t.Errorf("%s: %q, %v", line, said, err)
		}
		if _, err := os.Stat(data); err == nil {
			t.Fatalf("%s: it has started", line)
		}
	}
}

// Envoy skips what follows a byte order mark, and refuses a file that has nothing else.
func TestEnvoyReadsTheCAsThatRollcallReads(t *testing.T) {
	ca, err := certs.NewCA("ca", 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", t.TempDir())
	path := filepath.Join(t.TempDir(), "ca.pem")
	for text, want := range map[string]string{
		string(ca.PEM): "", "\ufeff" + string(ca.PEM): "", "\t" + string(ca.PEM): "",
		string(ca.PEM) + strings.Replace(string(ca.PEM), "\nM", "\n", 1): "ca.pem: line ",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := invoke(t, "envoy", "run", "--check", "--eds", "localhost:1", "--tls-ca", path); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%.20q: %v, want %q", text, err, want)
		}
	}
	if left, err := os.ReadDir(os.Getenv("TMPDIR")); len(left) > 0 || err != nil {
		t.Errorf("it leaves %v, %v", left, err)
	}
}

func TestEnvoyReadsTheClientCertificateThatRollcallReads(t *testing.T) {
	ca, err := certs.NewCA("ca", 0)
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := ca.Issue(certs.Leaf{Name: "envoy"})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"ca": string(ca.PEM), "cert": string(cert), "key": string(key), "marked-cert": "\ufeff" + string(cert), "marked-key": "\ufeff" + string(key)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct{ cert, key, want string }{
		{"cert", "key", ""}, {"marked-cert", "key", ""},
		{"cert", "marked-key", "--tls-key: " + dir + "/marked-key contains indentation, a byte order mark"},
	} {
		files := []string{"--eds", "localhost:1", "--tls-ca", dir + "/ca", "--tls-cert", dir + "/" + tt.cert, "--tls-key", dir + "/" + tt.key}
		if _, err := invoke(t, append([]string{"envoy", "run", "--check"}, files...)...); (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%s with %s: %v, want %q", tt.cert, tt.key, err, tt.want)
		}
	}
}

func TestEnvoyRunsWithItsCAsWhereNoCopyCanBeMade(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing")) // as in a container without /tmp
	ca, err := certs.NewCA("ca", 0)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(path, []byte("\ufeff"+string(ca.PEM)+string(ca.PEM)), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, strict := range []bool{false, true} {
		var flags bootstrapFlags
		flags.opts.TLS.CA = path
		said := ""
		remove, err := flags.normalizePEMFiles(strict, func(text string, _ ...any) { said += text })
		remove()
		if (err != nil) != strict || strings.Contains(said, "cannot create a corrected copy") == strict || flags.opts.TLS.CA != path {
			t.Errorf("strict %t: %v, it warns %q, and Envoy reads %s", strict, err, said, flags.opts.TLS.CA)
		}
	}
}

func TestCheckHasEnvoyReadItsBootstrap(t *testing.T) {
	if said, err := invoke(t, "envoy", "run", "--check"); err != nil || said != "ok: rollcall envoy run would start\n" {
		t.Errorf("%q, %v", said, err)
	}
	garbled := filepath.Join(t.TempDir(), "garbled")
	if err := os.WriteFile(garbled, []byte("clusterz: []"), 0o600); err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{"--bootstrap": "clusterz", "--tls-ca": "garbled: it holds no PEM certificate"} {
		_, err := invoke(t, "envoy", "run", "--check", flag, garbled)
		var usage cli.UsageError
		if !errors.As(err, &usage) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", flag, err, want)
		}
	}
}
