package install

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

var (
	// pagePath is what follows "docs/" in a pointer to the manual.
	pagePath = regexp.MustCompile(`^[\w/-]+\.md`)
	// relativeLink is a Markdown link to another file.
	relativeLink = regexp.MustCompile(`\]\(([^):#]+)(?:#[^):]*)?\)`)
	// sourceCode is a path that only a checkout has.
	sourceCode = regexp.MustCompile(`^(design|e2e|internal|compat|scripts|tools)(/|$)|\.(go|js)$`)
)

func TestReleasePackageContainsTheManual(t *testing.T) {
	harness.Parallel(t)
	root := t.TempDir()
	runIn(t, ".", "dpkg-deb", "-x", rollcallDeb(t), root)
	assertManualIsComplete(t, filepath.Join(root, "usr/share/doc/rollcall"), root)
}

// assertManualIsComplete checks that the directory manual has the target of each of its own links, and every page that
// a file below root points to. Those files include the binaries, and therefore all messages. TestLinksLeadSomewhere
// checks the anchors.
func assertManualIsComplete(t *testing.T, manual, root string) {
	t.Helper()
	requireFile := func(from, path string) {
		if _, err := os.Stat(filepath.Join(manual, path)); err != nil {
			t.Errorf("%s refers to %s, which scripts/package/copy-manual.sh does not copy", from, path)
		}
	}
	for _, path := range []string{"README.md", "CHANGELOG.md", "docs/README.md", "examples/README.md", "envoy/own.yaml"} {
		requireFile("the installation reference", path)
	}

	pointersInBinaries := 0
	must.NoError(t, filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content := string(harness.ReadFile(t, file))
		for _, pointer := range manualPointersIn(content) {
			requireFile(strings.TrimPrefix(file, root), pointer)
			if strings.HasPrefix(content, "\x7fELF") {
				pointersInBinaries++
			}
		}
		page, isInManual := strings.CutPrefix(file, manual+"/")
		if !isInManual || filepath.Ext(page) != ".md" {
			return nil
		}
		for _, link := range relativeLink.FindAllStringSubmatch(content, -1) {
			if target := filepath.Join(filepath.Dir(page), link[1]); !sourceCode.MatchString(target) {
				requireFile(page, target)
			}
		}
		return nil
	}))
	if pointersInBinaries == 0 {
		t.Error("found no pointer to the manual in the binaries")
	}
}

// manualPointersIn returns the paths of the pages that a text or a binary points to.
func manualPointersIn(content string) []string {
	var pointers []string
	// Splitting is much faster than searching a binary with the regular expression.
	parts := strings.Split(content, "docs/")
	for i, part := range parts[1:] {
		isInURL := strings.HasSuffix(parts[i], "/")
		if page := pagePath.FindString(part); page != "" && !isInURL {
			pointers = append(pointers, "docs/"+page)
		}
	}
	return pointers
}
