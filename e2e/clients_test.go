//go:build clients

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// make test has the same for Go and Python.
func TestClientsOfConsulInNodeRegister(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, file := range []string{"package.json", "package-lock.json"} {
		must(t, 0, os.WriteFile(filepath.Join(dir, file), mustFunc(os.ReadFile(filepath.Join("testdata", "consul", file)))(t), 0o600))
	}
	install := exec.CommandContext(t.Context(), "npm", "ci", "--prefix", dir, "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--fetch-retries", "5")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("npm ci: %v\n%s", err, out)
	}
	registersAtConsul(t, noRetries, "env", "NODE_PATH="+filepath.Join(dir, "node_modules"), "node", mustFunc(filepath.Abs("testdata/consul/register.js"))(t))
}

// This is Spring Cloud Consul 4.3, with a TTL check.
func TestClientsOfConsulInSpringRegister(t *testing.T) {
	t.Parallel()
	springRegistersAtConsul(t, "testdata/consul/spring")
}

// This is Spring Cloud Consul 5.0, with its default HTTP check.
func TestClientsOfConsulInSpring5Register(t *testing.T) {
	t.Parallel()
	springRegistersAtConsul(t, "testdata/consul/spring5")
}

// springRegistersAtConsul builds and runs the application in a directory. Spring Cloud Consul deregisters an application
// only after it has stopped accepting connections, so Envoy has to retry.
func springRegistersAtConsul(t *testing.T, project string) {
	t.Helper()
	dir, source := t.TempDir(), mustFunc(filepath.Abs(project))(t)
	jars := filepath.Join(dir, "jars")
	for _, args := range [][]string{
		{"mvn", "--quiet", "--batch-mode", "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies", "-DoutputDirectory=" + jars},
		{"javac", "-cp", jars + "/*", "-d", dir, "Register.java"},
	} {
		c := exec.CommandContext(t.Context(), args[0], args[1:]...)
		c.Dir = source
		grpcPrograms.Lock() // That build runs Maven too, and concurrent downloads into Maven's cache can fail.
		out, err := c.CombinedOutput()
		grpcPrograms.Unlock()
		if err != nil {
			t.Fatalf("%s: %v\n%s", c, err, out)
		}
	}
	registersAtConsul(t, nil, "java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", dir+":"+jars+"/*", "program.Register")
}
