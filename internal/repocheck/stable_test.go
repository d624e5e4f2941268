package repocheck

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The page is generated from a server with default options, so it could miss a metric of an optional component.
func TestPageHasEachMetric(t *testing.T) {
	t.Chdir(repositoryRoot)
	page, err := os.ReadFile("docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range inSources(t, regexp.MustCompile(`"(rollcall_[a-z0-9_]*[a-z])"`)) {
		if !regexp.MustCompile("(?m)^\\| `" + name + "[`{]").Match(page) {
			t.Errorf("docs/reference/metrics.md lacks %s: add its collector in eds/metrics_page_test.go", name)
		}
	}
}

// inSources are what re's group matches in the code, sorted, each once.
func inSources(t *testing.T, re *regexp.Regexp) []string {
	t.Helper()
	found := make(map[string]bool)
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{"compat", "e2e", ".git", "internal/testutil"}, path):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		b, err := os.ReadFile(path)
		for _, match := range re.FindAllSubmatch(b, -1) {
			found[string(match[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return slices.Sorted(maps.Keys(found))
}
