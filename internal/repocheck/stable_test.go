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

// The page says of each metric what it is and what it means.
func TestPageHasEachMetric(t *testing.T) {
	t.Chdir(repositoryRoot)
	page, err := os.ReadFile("docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	kinds := make(map[string]string)
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, " | ")
		if len(cells) != 3 {
			continue
		}
		for _, found := range regexp.MustCompile("`(rollcall_[a-z0-9_]+)").FindAllStringSubmatch(cells[0], -1) {
			kinds[found[1]] = cells[1]
		}
	}
	names := inSources(t, regexp.MustCompile(`"(rollcall_[a-z0-9_]*[a-z])"`))
	for _, name := range names {
		if kind := kinds[name]; kind == "" || (kind == "counter") != strings.HasSuffix(name, "_total") {
			t.Errorf("docs/reference/metrics.md calls %s a %q", name, kind)
		}
	}
	if len(kinds) != len(names) {
		t.Errorf("docs/reference/metrics.md has %d metrics, and there are %d", len(kinds), len(names))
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
