package provision

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// releasesWithoutInit are the recorded installations that a user set up by editing the package's files.
var releasesWithoutInit = []string{"0.2.0", "0.3.0"}

func TestFilesFromBeforeInitAreRecognisedAsTheUsersOrThePackages(t *testing.T) {
	for _, release := range releasesWithoutInit {
		for path, wantEdited := range map[string]bool{edsPath: true, envoyPath: true, agentPath: false} {
			recorded := filepath.Join("../../../compat/installations", release, "etc", filepath.Base(path))
			if _, err := os.Stat(recorded); err != nil {
				t.Fatal(err)
			}
			f, err := readFile(recorded, parseYAML)
			if err != nil || f.isOurs || f.isEdited != wantEdited || (len(f.settings) > 0) != wantEdited {
				t.Errorf("%s is read as %+v, %v", recorded, f, err)
			}
		}
	}
}

func TestFilesThatEarlierReleasesWroteAreRecognisedAsUnedited(t *testing.T) {
	installations, err := filepath.Glob("../../../compat/installations/*/etc")
	if err != nil || len(installations) == 0 {
		t.Fatalf("found no recorded installation: %v", err)
	}
	for _, dir := range installations {
		if slices.Contains(releasesWithoutInit, filepath.Base(filepath.Dir(dir))) {
			continue
		}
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
