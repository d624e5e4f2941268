package overrides

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const openAPIGeneratorVersion = "7.16.0"

func TestReleaseGeneratedClientsDrainExplainAndApply(t *testing.T) {
	harness.Parallel(t)
	for language, generate := range map[string]func(t *testing.T, dir string) []string{
		"Python": generatePythonClient,
		"Go":     generateGoClient,
	} {
		t.Run(language, func(t *testing.T) {
			h := harness.New(t)
			h.AddEDS()
			dir := t.TempDir()
			document := h.Request(http.StatusOK, http.MethodGet, "/openapi.yaml", "")
			must.NoError(t, os.WriteFile(filepath.Join(dir, "openapi.yaml"), []byte(document), 0o600))
			command := generate(t, dir)

			drained, staying := h.AddUpstream(), h.AddUpstream()
			h.AddEnvoy(envoy.DeltaADS)
			h.AwaitUpstreams(drained, staying)
			output := runIn(t, dir, append(command, "http://"+h.Addresses.HTTP, h.Service, localfleet.LoopbackAddr(drained.Port))...)
			if !harness.ContainsAll(output, []string{"why: drained\n", "steps: 1\n"}) {
				t.Errorf("the client printed:\n%s", output)
			}
			h.AwaitUpstreams(staying)
			h.AwaitWords("warmup 1m", "overrides")
		})
	}
}

// generatePythonClient generates a client from dir/openapi.yaml, and returns the command line of a program that uses it.
func generatePythonClient(t *testing.T, dir string) []string {
	packages := must.Get(harness.Fixtures.PythonPackages(t.Context(), "e2e/testdata/openapi/requirements.txt"))(t)
	python := []string{"env", "PYTHONPATH=" + dir + ":" + packages, "python3"}
	must.NoError(t, os.WriteFile(filepath.Join(dir, "config.yaml"), []byte("post_hooks: []\n"), 0o600))
	output := runIn(t, dir, append(python, "-m", "openapi_python_client", "generate",
		"--path", "openapi.yaml", "--config", "config.yaml", "--meta", "none", "--output-path", "generated")...)
	// The generator succeeds even if it leaves parts out. It may omit only the response that is in YAML.
	output = strings.Replace(output, "WARNING parsing GET /openapi.yaml", "", 1)
	if strings.Contains(output, "WARNING") || strings.Contains(output, "Unable to") {
		t.Errorf("the client is incomplete:\n%s", output)
	}
	return append(python, must.Get(filepath.Abs("e2e/testdata/openapi/operate.py"))(t))
}

// generateGoClient is like generatePythonClient, for openapi-generator's Go client.
func generateGoClient(t *testing.T, dir string) []string {
	prereq.Program(t, "mvn", "maven")
	runIn(t, dir, "mvn", "--quiet", "--batch-mode", "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy",
		"-Dartifact=org.openapitools:openapi-generator-cli:"+openAPIGeneratorVersion, "-Dmdep.stripVersion", "-DoutputDirectory="+dir)
	runIn(t, dir, "java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-jar", "openapi-generator-cli.jar", "generate",
		"--generator-name", "go", "--input-spec", "openapi.yaml", "--global-property", "apiTests=false,apiDocs=false,modelDocs=false")
	must.NoError(t, os.WriteFile(filepath.Join(dir, "operate.go"), harness.ReadFile(t, "e2e/testdata/openapi/operate.go"), 0o600))
	runIn(t, dir, "go", "mod", "edit", "-module", "example.test/generated")
	runIn(t, dir, "go", "build", "-mod=mod", "-o", "operate", "operate.go")
	return []string{filepath.Join(dir, "operate")}
}

// runIn runs a command in dir, fails the test unless it succeeds, and returns its output.
func runIn(t *testing.T, dir string, command ...string) string {
	t.Helper()
	cmd := exec.CommandContext(harness.ContextFor(t, 10*time.Minute), command[0], command[1:]...)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, output)
	}
	return string(output)
}
