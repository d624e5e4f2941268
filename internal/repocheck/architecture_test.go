package repocheck

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/rollcall-fleet/rollcall"

// repositoryRoot is the working directory of every test. Each test changes to it by itself, because go test would not
// notice a change in TestMain, and would then keep cached results after the files have changed.
const repositoryRoot = "../.."

type pkg struct {
	ImportPath string
	Dir        string
	Doc        string
	GoFiles    []string
	Imports    []string
	Deps       []string // transitive
}

// listed serves all tests: go list takes longer than what they do with its output.
var listed = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "list", "-json=ImportPath,Dir,Doc,GoFiles,Imports,Deps", "./...").Output()
})

func packages(t *testing.T) map[string]pkg {
	t.Helper()
	out, err := listed()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	found := make(map[string]pkg)
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return found
		} else if err != nil {
			t.Fatal(err)
		}
		found[strings.TrimPrefix(strings.TrimPrefix(p.ImportPath, module), "/")] = p
	}
}

// rule is a line of architecture.rules, whose comment explains the words.
type rule struct {
	word  string   // not, only or order
	names []string // of imports; of folders for order
}

// terms are the names in architecture.rules that are neither a folder nor a package of the standard library.
var terms = map[string]string{
	"memberlist":       "github.com/hashicorp/memberlist",
	"go-control-plane": "github.com/envoyproxy/",
	"grpc":             "google.golang.org/grpc",
	"uuid":             "github.com/google/uuid",
	"x/text":           "golang.org/x/text/",
	"others":           module + "/",
}

// rules reads architecture.rules: one rule for each folder.
func rules(t *testing.T) map[string]rule {
	t.Helper()
	b, err := os.ReadFile("internal/repocheck/architecture.rules")
	if err != nil {
		t.Fatal(err)
	}
	found := make(map[string]rule)
	for line := range strings.Lines(string(b)) {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		if len(fields) < 3 || !slices.Contains([]string{"not", "only", "order"}, fields[1]) {
			t.Fatalf("architecture.rules: want a folder, not, only or order, and names: %q", line)
		}
		if _, ok := found[fields[0]]; ok {
			t.Errorf("architecture.rules has two lines for %s", fields[0])
		}
		found[fields[0]] = rule{word: fields[1], names: fields[2:]}
	}
	return found
}

// imports returns the import paths that the names of a rule stand for.
func (r rule) imports() (paths []string) {
	for _, name := range r.names {
		path, ok := terms[name]
		switch {
		case !ok && strings.HasPrefix(name, "net/"):
			path = name
		case !ok:
			path = module + "/" + name
		}
		paths = append(paths, path)
	}
	return paths
}

// lists reports whether one of the rule's names stands for dep. A path that ends in a slash stands for all packages below it.
func (r rule) lists(dep string) bool {
	return slices.ContainsFunc(r.imports(), func(path string) bool {
		return dep == path || (strings.HasSuffix(path, "/") && strings.HasPrefix(dep, path))
	})
}

func TestPackagesImportOnlyWhatTheArchitectureAllows(t *testing.T) {
	t.Chdir(repositoryRoot)
	folders, rules := packages(t), rules(t)
	for folder, p := range folders {
		r, ok := rules[folder]
		switch {
		case !ok && len(p.GoFiles) > 0:
			t.Errorf("architecture.rules has no line for %s", folder)
		case r.word == "only":
			for _, dep := range p.Deps {
				// A module's path begins with a host name, a package of the standard library's does not.
				if host, _, _ := strings.Cut(dep, "/"); strings.Contains(host, ".") && !r.lists(dep) {
					t.Errorf("%s depends on %s", folder, dep)
				}
			}
		case r.word == "not":
			for _, path := range r.imports() {
				if dep := p.dependency(folder, path); dep != "" {
					t.Errorf("%s depends on %s", folder, dep)
				}
			}
		}
	}
	for folder, r := range rules {
		if _, ok := folders[folder]; !ok && r.word != "order" {
			t.Errorf("architecture.rules has a line for %s, which is no package", folder)
		}
	}
}

// dependency returns a package at or below path on which p depends, or "". Of the standard library, what p itself imports
// counts.
func (p pkg) dependency(folder, path string) string {
	deps := p.Deps
	if !strings.Contains(path, ".") {
		deps = p.Imports
	}
	below := strings.TrimSuffix(path, "/") + "/"
	for _, dep := range deps {
		if dep == path || (strings.HasPrefix(dep, below) && !strings.HasPrefix(module+"/"+folder, path+"/")) {
			return dep
		}
	}
	return ""
}

// A reader finds the way through eds/internal by the order of its folders.
func TestEDSServerDirectoriesImportInOneDirection(t *testing.T) {
	t.Chdir(repositoryRoot)
	const root = "eds/internal"
	order, found := rules(t)[root].names, make(map[string]bool)
	for folder, p := range packages(t) {
		inside, ok := strings.CutPrefix(folder, root+"/")
		if !ok {
			continue
		}
		family, _, _ := strings.Cut(inside, "/")
		found[family] = true
		at := slices.Index(order, family)
		if at < 0 {
			t.Errorf("architecture.rules does not say where %s is in the order of %s", family, root)
			continue
		}
		for _, later := range order[at+1:] {
			if dep := p.dependency(folder, module+"/"+root+"/"+later); dep != "" {
				t.Errorf("%s depends on %s, which comes after it in architecture.rules", folder, dep)
			}
		}
	}
	for _, family := range order {
		if !found[family] {
			t.Errorf("architecture.rules has %s/%s, which does not exist", root, family)
		}
	}
}

func TestEveryPackageSaysWhatItIsFor(t *testing.T) {
	t.Chdir(repositoryRoot)
	for folder, p := range packages(t) {
		if len(p.GoFiles) > 0 && p.Doc == "" {
			t.Errorf("%s has no package comment", folder)
		}
		if filepath.Base(p.ImportPath) == "util" {
			t.Errorf("%s says nothing about what it is for", folder)
		}
	}
}

// gRPC decompresses only what is linked in, so that a request costs no more memory than
// the bytes that arrive.
func TestNoDecompressorIsPartOfTheBinary(t *testing.T) {
	t.Chdir(repositoryRoot)
	for _, dep := range packages(t)["cmd/rollcall-eds"].Deps {
		if strings.HasPrefix(dep, "google.golang.org/grpc/encoding/gzip") || strings.Contains(dep, "snappy") || strings.Contains(dep, "zstd") {
			t.Errorf("the binary has %s", dep)
		}
	}
}

func TestEachDirectDependencyHasAReason(t *testing.T) {
	t.Chdir(repositoryRoot)
	doc, err := os.ReadFile("design/dependencies.md")
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "go", "mod", "edit", "-json").Output()
	if err != nil {
		t.Fatalf("go mod edit: %v", err)
	}
	var mod struct {
		Require []struct {
			Path     string
			Indirect bool
		}
	}
	if err := json.Unmarshal(out, &mod); err != nil {
		t.Fatal(err)
	}
	for _, r := range mod.Require {
		if !r.Indirect && !bytes.Contains(doc, []byte("`"+r.Path+"`")) {
			t.Errorf("design/dependencies.md does not say why %s", r.Path)
		}
	}
	for name := range bytes.Lines(doc) {
		cell, ok := bytes.CutPrefix(name, []byte("| `"))
		if path, _, _ := bytes.Cut(cell, []byte("`")); ok && !bytes.Contains(out, append([]byte(`"Path": "`), path...)) {
			t.Errorf("design/dependencies.md has %s, which go.mod has not", path)
		}
	}
}
