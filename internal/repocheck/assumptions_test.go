package repocheck

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Somebody who finds that another program behaves differently has to know what to change.
func TestAssumptionsNameFilesThatRelyOnThem(t *testing.T) {
	t.Chdir(repositoryRoot)
	scripts, err := filepath.Glob("assumptions/*/*.*")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("found %d scripts: %v", len(scripts), err)
	}
	page, err := os.ReadFile("docs/internals/assumptions.md")
	if err != nil {
		t.Fatal(err)
	}
	relied := regexp.MustCompile(`(?m)^(?:// )?Relied on by ([^ :]+): .`)
	for _, script := range scripts {
		if filepath.Dir(script) == "assumptions/lib" {
			continue
		}
		if name := strings.TrimSuffix(filepath.Base(script), filepath.Ext(script)); !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("docs/internals/assumptions.md does not list %s", script)
		}
		b, err := os.ReadFile(script)
		if err != nil {
			t.Fatal(err)
		}
		files := relied.FindAllSubmatch(b, -1)
		if len(files) == 0 {
			t.Errorf(`%s has no line "Relied on by FILE: what"`, script)
		}
		for _, file := range files {
			if _, err := os.Stat(string(file[1])); err != nil {
				t.Errorf("%s is relied on by a file that does not exist: %v", script, err)
			}
		}
	}
}
