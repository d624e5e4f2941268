package packaging

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// If a package changes a configuration file that the user has edited too, dpkg stops the upgrade with a question.
func TestConfigurationFilesAreTheSameInEveryRelease(t *testing.T) {
	for name, want := range map[string]string{
		"agent.yaml":   "5cb20463c17764fe45e079a355ce706919fc5504065b8c16be002e3f9fb52548",
		"eds.yaml":     "0715fc0fae9f1b8bdadea2be42215870ea2e9c1820d8c9ac8f12b2c5d25c85e8",
		"envoy.yaml":   "6d9af3fc388eb2439f1fe93fd8fe0b9c0e176006c0a05caa65cec97e6b5712ca",
		"example.yaml": "cccab30ae9f3fb9672c682b709d5404dd3f3bb475b1a89870fdecbd9f776d098",
	} {
		content, err := os.ReadFile(filepath.Join("config", name))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%x", sha256.Sum256(content)); got != want {
			t.Errorf("%s differs from the file in 0.3.0, so dpkg would stop an upgrade wherever it was edited", name)
		}
	}
}
