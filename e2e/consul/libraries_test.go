//go:build clients

package consul

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// make test has the same for Go and Python.
func TestClientsOfConsulInNodeRegister(t *testing.T) {
	harness.Parallel(t)
	dir := t.TempDir()
	for _, file := range []string{"package.json", "package-lock.json"} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, file), harness.ReadFile(t, filepath.Join("e2e/testdata", "consul", file)), 0o600))
	}
	install := exec.CommandContext(t.Context(), "npm", "ci", "--prefix", dir, "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--fetch-retries", "5")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("npm ci: %v\n%s", err, out)
	}
	registersAtConsul(t, noRetries, "env", "NODE_PATH="+filepath.Join(dir, "node_modules"), "node", must.Get(filepath.Abs("e2e/testdata/consul/register.js"))(t))
}

// This is Spring Cloud Consul 4.3, with a TTL check.
func TestClientsOfConsulInSpringRegister(t *testing.T) {
	harness.Parallel(t)
	springRegistersAtConsul(t, "e2e/testdata/consul/spring")
}

// This is Spring Cloud Consul 5.0, with its default HTTP check.
func TestClientsOfConsulInSpring5Register(t *testing.T) {
	harness.Parallel(t)
	springRegistersAtConsul(t, "e2e/testdata/consul/spring5")
}

// springRegistersAtConsul builds and runs the application in a directory. Spring Cloud Consul deregisters an application
// only after it has stopped accepting connections, so Envoy has to retry.
func springRegistersAtConsul(t *testing.T, project string) {
	t.Helper()
	dir, source := t.TempDir(), must.Get(filepath.Abs(project))(t)
	jars := filepath.Join(dir, "jars")
	for _, args := range [][]string{
		{"mvn", "--quiet", "--batch-mode", "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies", "-DoutputDirectory=" + jars},
		{"javac", "-cp", jars + "/*", "-d", dir, "Register.java"},
	} {
		c := exec.CommandContext(t.Context(), args[0], args[1:]...)
		c.Dir = source
		unlock := harness.LockMaven(t)
		out, err := c.CombinedOutput()
		unlock()
		if err != nil {
			t.Fatalf("%s: %v\n%s", c, err, out)
		}
	}
	registersAtConsul(t, nil, "java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", dir+":"+jars+"/*", "program.Register")
}
