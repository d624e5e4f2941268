// Exports adds a file to each package in api/every that uses the exported names which that package does not use yet.
// It must run in a module that requires rollcall.
//
// Usage: exports EVERY_DIRECTORY RELEASE
package main

import (
	"fmt"
	"go/format"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/rollcall-fleet/rollcall/"

var publicPackages = []string{"client", "eds", "eds/edstest", "envoy", "fleet", "gossip", "upstream"}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: exports EVERY_DIRECTORY RELEASE")
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", openExportData)
	for _, path := range publicPackages {
		pkg, err := compiled.Import(module + path)
		if err == nil {
			err = addFile(pkg, filepath.Join(os.Args[1], strings.ReplaceAll(path, "/", "")), os.Args[2])
		}
		if err != nil {
			log.Fatalf("list the exported names of %s: %v", path, err)
		}
	}
}

func openExportData(path string) (io.ReadCloser, error) {
	list := exec.Command("go", "list", "-trimpath", "-tags=grpcnotrace", "-export", "-f", "{{.Export}}", path)
	list.Stderr = os.Stderr
	file, err := list.Output()
	if err != nil {
		return nil, err
	}
	return os.Open(strings.TrimSpace(string(file)))
}

// addFile writes the uses that no other file in dir has. It writes no file if there are none.
func addFile(pkg *types.Package, dir, release string) error {
	target := filepath.Join(dir, "release_"+release+".go")
	known, err := readDeclarations(dir, target)
	if err != nil {
		return err
	}
	w := writer{imports: map[string]string{pkg.Name(): pkg.Path()}}
	for _, name := range pkg.Scope().Names() {
		if object := pkg.Scope().Lookup(name); object.Exported() {
			w.useObject(object)
		}
	}
	added := slices.DeleteFunc(w.lines, func(line string) bool { return known[normalize(line)] })
	if len(added) == 0 {
		return nil
	}
	body := strings.Join(added, "\n")
	var imports strings.Builder
	for _, name := range slices.Sorted(maps.Keys(w.imports)) {
		if regexp.MustCompile(`\b` + name + `\.`).MatchString(body) {
			fmt.Fprintf(&imports, "%q\n", w.imports[name])
		}
	}
	const layout = "package every%s\n\nimport (\n%s)\n\n" +
		"// These uses cover the exports of release %s that the other files of this package do not.\n\n%s\n"
	source, err := format.Source(fmt.Appendf(nil, layout, pkg.Name(), &imports, release, body))
	if err != nil {
		return err
	}
	return os.WriteFile(target, source, 0o644)
}

// readDeclarations returns the normalized declarations of the Go files in dir other than skip.
func readDeclarations(dir, skip string) (map[string]bool, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}
	found := make(map[string]bool)
	for _, file := range slices.DeleteFunc(files, func(file string) bool { return file == skip }) {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range parsed.Decls {
			found[normalize(string(text[d.Pos()-parsed.FileStart:d.End()-parsed.FileStart]))] = true
		}
	}
	return found, nil
}

// normalize removes the characters that gofmt adds or drops when it breaks a line.
var normalize = strings.NewReplacer(" ", "", "\t", "", "\n", "", ";", "").Replace

// generatedName matches the names that the compiler gives to unnamed results.
var generatedName = regexp.MustCompile(`#rv\d+ `)

// isInternal reports whether a type mentions an internal package, which users cannot import and which may move.
func isInternal(t types.Type) bool {
	return strings.Contains(t.String(), "/internal/")
}

// writer collects one declaration for each use, which stops compiling if the name or its type changes.
type writer struct {
	lines   []string
	imports map[string]string // Import paths by package name.
}

func (w *writer) add(format string, args ...any) {
	w.lines = append(w.lines, fmt.Sprintf(format, args...))
}

func (w *writer) typeName(t types.Type) string {
	name := types.TypeString(t, func(p *types.Package) string {
		w.imports[p.Name()] = p.Path()
		return p.Name()
	})
	return generatedName.ReplaceAllString(name, "")
}

func (w *writer) useObject(object types.Object) {
	name := object.Pkg().Name() + "." + object.Name()
	switch object := object.(type) {
	case *types.Const:
		basic, ok := object.Type().(*types.Basic)
		if !ok || basic.Info()&types.IsUntyped == 0 {
			w.add("const _ %s = %s", w.typeName(object.Type()), name)
			return
		}
		w.add("const _ = %s", name)
		if basic.Info()&types.IsInteger != 0 {
			w.add("var _ int64 = %s", name)
		}
	case *types.TypeName:
		w.useType(name, object.Type())
	default:
		w.add("var _ %s = %s", w.typeName(object.Type()), name)
	}
}

func (w *writer) useType(name string, t types.Type) {
	if generic, ok := t.(*types.Named); ok && generic.TypeParams().Len() > 0 {
		arguments := slices.Repeat([]types.Type{types.Typ[types.String]}, generic.TypeParams().Len())
		t, _ = types.Instantiate(nil, t, arguments, false) // It cannot fail without validation.
		name = w.typeName(t)
	}
	w.add("var _ %s", name)
	if structure, ok := t.Underlying().(*types.Struct); ok {
		for field := range structure.Fields() {
			switch {
			case !field.Exported():
			case isInternal(field.Type()):
				w.add("func _(x *%s) { _ = &x.%s }", name, field.Name())
			default:
				w.add("func _(x *%s) { var v %s = x.%s; x.%[3]s = v }", name, w.typeName(field.Type()), field.Name())
			}
		}
	}
	onValue := types.NewMethodSet(t)
	methods := types.NewMethodSet(types.NewPointer(t))
	if types.IsInterface(t) {
		methods = onValue
	}
	for selection := range methods.Methods() {
		method := selection.Obj()
		if !method.Exported() {
			continue
		}
		if isInternal(method.Type()) {
			w.add("var _ = (*%s).%s", name, method.Name())
			continue
		}
		receiver := "new(" + name + ")"
		if onValue.Lookup(method.Pkg(), method.Name()) != nil {
			receiver = "*" + receiver
		}
		signature := strings.TrimPrefix(w.typeName(method.Type()), "func")
		w.add("var _ interface{ %s%s } = %s", method.Name(), signature, receiver)
	}
}
