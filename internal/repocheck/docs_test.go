package repocheck

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// texts returns the files of the project with one of these endings, by their paths.
func texts(t *testing.T, endings ...string) map[string]string {
	t.Helper()
	found, root := make(map[string]string), os.DirFS(".")
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "dist", "node_modules"}, d.Name()):
			return fs.SkipDir
		case path == "compat/installations", path == "compat/manual": // These files of releases must never be edited.
			return fs.SkipDir
		case !d.IsDir() && slices.Contains(endings, filepath.Ext(path)):
			b, err := fs.ReadFile(root, path)
			found[path] = string(b)
			return err
		}
		return nil
	})
	if err != nil || len(found) == 0 {
		t.Fatalf("%d files end with %s: %v", len(found), endings, err)
	}
	return found
}

var (
	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
)

// anchorOf returns the anchor that GitHub makes for a heading.
func anchorOf(heading string) string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// hasAnchor reports whether a page has a heading or an HTML element with this anchor.
func hasAnchor(page, anchor string) bool {
	page = codeBlock.ReplaceAllString(page, "")
	if strings.Contains(page, `<a id="`+anchor+`">`) {
		return true
	}
	return slices.ContainsFunc(heading.FindAllStringSubmatch(page, -1), func(h []string) bool {
		return anchorOf(h[1]) == anchor
	})
}

// Links of pages lead somewhere, and so do the pages that messages, alerts and comments name.
func TestLinksLeadSomewhere(t *testing.T) {
	t.Chdir(repositoryRoot)
	pages := texts(t, ".md")
	check := func(from, path, anchor string) {
		if _, err := os.Stat(path); err != nil {
			t.Errorf("%s names %s, which does not exist", from, path)
		} else if anchor != "" && !hasAnchor(pages[path], anchor) {
			t.Errorf("%s names %s#%s, and that page has no such heading", from, path, anchor)
		}
	}
	link := regexp.MustCompile(`\]\(([^):#]*)#?([^):]*)\)`)
	for from, text := range pages {
		for _, found := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			path := from
			if found[1] != "" {
				path = filepath.Join(filepath.Dir(from), found[1])
			}
			check(from, path, found[2])
		}
	}
	named := regexp.MustCompile(`[^/\w]((?:docs|design)/[\w/-]+\.md)#?([\w-]*)`)
	for from, text := range texts(t, ".go", ".yaml", ".js", ".py", ".sh", ".service", ".cfg") {
		for line := range strings.Lines(text) {
			if !strings.Contains(line, ".md") { // This is much faster than the regular expression.
				continue
			}
			for _, found := range named.FindAllStringSubmatch(" "+line, -1) {
				check(from, found[1], found[2])
			}
		}
	}
}

// Users keep copies of alert rules and configuration files, which no upgrade changes. The links in those files, which
// released-links.txt lists, must therefore keep working.
func TestLinksOfReleasesStillWork(t *testing.T) {
	links, err := os.ReadFile("testdata/released-links.txt")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(repositoryRoot)
	pages := texts(t, ".md")
	for link := range strings.FieldsSeq(string(links)) {
		path, anchor, _ := strings.Cut(link, "#")
		if page, exists := pages[path]; !exists {
			t.Errorf("a release links to %s, which does not exist", path)
		} else if anchor != "" && !hasAnchor(page, anchor) {
			t.Errorf("a release links to %s, and that page has no such anchor", link)
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	t.Chdir(repositoryRoot)
	const index = "docs/README.md"
	// These pages only keep the links of releases working.
	pointers := []string{"guides/open-the-firewall.md", "reference/own-keys.md"}

	pages := texts(t, ".md")
	if !strings.Contains(pages["README.md"], "]("+index+")") {
		t.Errorf("README.md does not link to %s", index)
	}
	for path := range pages {
		name, inDocs := strings.CutPrefix(path, "docs/")
		if !inDocs || path == index || slices.Contains(pointers, name) {
			continue
		}
		if !strings.Contains(pages[index], "]("+name+")") {
			t.Errorf("%s must be listed in %s", path, index)
		}
	}
}

// The packages do not include design/, so a link to it would lead nowhere in an installed manual.
func TestManualDoesNotLinkToPagesForContributors(t *testing.T) {
	t.Chdir(repositoryRoot)
	for path, text := range texts(t, ".md") {
		if strings.HasPrefix(path, "docs/") && strings.Contains(text, "../design/") {
			t.Errorf("%s links to a page in design/: state the fact on the page instead", path)
		}
	}
}

// The manual describes today's product. What an older installation needs belongs in the changelog.
func TestManualNamesNoOldRelease(t *testing.T) {
	t.Chdir(repositoryRoot)
	// Matching all dotted numbers keeps a part of an address, such as 10.0.2.0, from passing for a release.
	dottedNumber := regexp.MustCompile(`\d+(\.\d+)+`)
	oldRelease := regexp.MustCompile(`^0\.[1-9]\.\d+$`)
	for path, text := range texts(t, ".md") {
		if !strings.HasPrefix(path, "docs/") {
			continue
		}
		for _, number := range dottedNumber.FindAllString(text, -1) {
			if oldRelease.MatchString(number) {
				t.Errorf("%s names the release %s: move the sentence to the changelog, or delete it", path, number)
			}
		}
	}
}

func TestPromisesNameTestsThatExist(t *testing.T) {
	t.Chdir(repositoryRoot)
	sources, exists := texts(t, ".go"), make(map[string]bool)
	declared := regexp.MustCompile(`\nfunc (Test\w+)`)
	for _, text := range sources {
		for _, found := range declared.FindAllStringSubmatch(text, -1) {
			exists[found[1]] = true
		}
	}
	names := regexp.MustCompile(`Test[A-Z]\w+`).FindAllString(sources["e2e/security/doc.go"], -1)
	if len(names) == 0 {
		t.Error("e2e/security/doc.go names no test")
	}
	for _, name := range names {
		if !exists[name] {
			t.Errorf("e2e/security/doc.go names %s, which does not exist", name)
		}
	}
}
