package provision

import (
	"os"
	"path/filepath"
	"testing"
)

func TestFilesThatEarlierReleasesWroteAreRecognisedAsUnedited(t *testing.T) {
	installations, err := filepath.Glob("../../../compat/installations/*/etc")
	if err != nil || len(installations) == 0 {
		t.Fatalf("found no recorded installation: %v", err)
	}
	for _, dir := range installations {
		for _, path := range []string{edsPath, agentPath, envoyPath, policyPath, rootsPath} {
			parse := parseYAML
			if path == rootsPath {
				parse = parsePEM
			}
			recorded := filepath.Join(dir, filepath.Base(path))
			text, err := os.ReadFile(recorded)
			if err != nil {
				t.Fatal(err)
			}
			f, err := readFile(recorded, parse)
			// Without a container engine, the agent's file has only comments.
			hasSettings := len(withoutComments(string(text))) > 0
			if err != nil || !f.isOurs || f.isEdited || (len(f.settings) > 0) != hasSettings {
				t.Errorf("%s in %s is read as %+v, %v", path, dir, f, err)
			}
		}
	}
}
