package consul

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// register_test.go has the same for Go and Python.
func TestReleaseClientsOfConsulInNodeRegister(t *testing.T) {
	harness.Parallel(t)
	modules := must.Get(harness.Fixtures.NodeModules(t.Context(), "e2e/testdata/consul"))(t)
	registersAtConsul(t, noRetries, "env", "NODE_PATH="+modules, "node", must.Get(filepath.Abs("e2e/testdata/consul/register.js"))(t))
}

// This is Spring Cloud Consul 4.3, with a TTL check.
func TestReleaseClientsOfConsulInSpringRegister(t *testing.T) {
	harness.Parallel(t)
	springRegistersAtConsul(t, "e2e/testdata/consul/spring")
}

// This is Spring Cloud Consul 5.1, with its default HTTP check.
func TestReleaseClientsOfConsulInSpring5Register(t *testing.T) {
	harness.Parallel(t)
	springRegistersAtConsul(t, "e2e/testdata/consul/spring5")
}

// springRegistersAtConsul builds and runs the application in a directory. Spring Cloud Consul deregisters an application
// only after it has stopped accepting connections, so Envoy has to retry.
func springRegistersAtConsul(t *testing.T, project string) {
	t.Helper()
	dir, jars := t.TempDir(), must.Get(harness.Fixtures.Jars(t.Context(), project))(t)
	compile := exec.CommandContext(t.Context(), "javac", "-cp", jars+"/*", "-d", dir, filepath.Join(project, "Register.java"))
	if out, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", compile, err, out)
	}
	registersAtConsul(t, nil, "java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", dir+":"+jars+"/*", "program.Register")
}
