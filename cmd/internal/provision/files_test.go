package provision

import (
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
			f, err := readFile(filepath.Join(dir, filepath.Base(path)), parse)
			if err != nil || !f.isOurs || f.isEdited || len(f.settings) == 0 {
				t.Errorf("%s in %s is read as %+v, %v", path, dir, f, err)
			}
		}
	}
}
