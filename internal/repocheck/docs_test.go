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
	named := regexp.MustCompile(`[^/\w](docs/[\w/-]+\.md)#?([\w-]*)`)
	for from, text := range texts(t, ".go", ".yaml", ".js", ".py", ".sh", ".service", ".cfg") {
		for line := range strings.Lines(text) {
			if !strings.Contains(line, "docs/") { // This is much faster than the regular expression.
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

func TestIndexListsEveryPageInTheSectionOfItsDirectory(t *testing.T) {
	t.Chdir(repositoryRoot)
	const index = "docs/README.md"
	// This page stays directly in docs/, because installed Prometheus rules link to it.
	const alerts = "alerts.md"

	pages := texts(t, ".md")
	if !strings.Contains(pages["README.md"], "]("+index+")") {
		t.Errorf("README.md does not link to %s", index)
	}
	sections := make(map[string]string) // The text of each section of the index, by the name of its directory.
	for _, section := range strings.Split(pages[index], "\n## ")[1:] {
		title, text, _ := strings.Cut(section, "\n")
		sections[anchorOf(title)] = text
	}
	for path := range pages {
		name, inDocs := strings.CutPrefix(path, "docs/")
		if !inDocs || path == index {
			continue
		}
		listing := sections[filepath.Dir(name)]
		if name == alerts {
			listing = pages[index]
		}
		if !strings.Contains(listing, "]("+name+")") {
			t.Errorf("%s must be listed in %s, and be in the directory that is named after its section", path, index)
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
