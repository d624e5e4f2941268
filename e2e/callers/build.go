// Package callers builds and runs proxyless gRPC applications for the end-to-end tests and benchmarks. A "caller" here
// is a test program that finds a service through xDS and sends requests to it. There is one caller for each language
// that has an xDS client, all with the same behavior, and a backend server for them to call.
package callers

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
)

// The languages that have a caller. The files in testdata pin the versions of their gRPC libraries.
const (
	Go     = "go"
	Python = "python"
	Node   = "node"
	Java   = "java"
)

// Programs holds the backend and the callers that Build has built.
type Programs struct {
	Backend string
	Callers map[string][]string // Command line of each caller, by language.

	root, dir, source string

	// These directories contain the dependencies of the callers that have been built.
	pythonPath, nodeModules, jars string
}

// Build builds the backend and the callers for the given languages into dir. The working directory must be inside the
// module.
func Build(ctx context.Context, dir string, languages ...string) (*Programs, error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return nil, fmt.Errorf("find the module's directory: %w", err)
	}
	p := &Programs{
		Backend: filepath.Join(dir, "backend"),
		Callers: make(map[string][]string),
		dir:     dir,
		root:    strings.TrimSpace(string(root)),
	}
	p.source = filepath.Join(p.root, "e2e", "callers", "testdata")
	if err := p.run(ctx, "go", "build", "-o", dir, "./..."); err != nil {
		return nil, err
	}
	return p.WithLanguages(ctx, languages...)
}

// WithLanguages returns a copy of p that also has callers for the given languages.
func (p *Programs) WithLanguages(ctx context.Context, languages ...string) (*Programs, error) {
	extended := *p
	extended.Callers = maps.Clone(p.Callers)
	for _, language := range languages {
		if extended.Callers[language] != nil {
			continue
		}
		var err error
		if extended.Callers[language], err = extended.buildCaller(ctx, language); err != nil {
			return nil, err
		}
	}
	return &extended, nil
}

// run runs a command in the source directory.
func (p *Programs) run(ctx context.Context, name string, args ...string) error {
	c := exec.CommandContext(ctx, name, args...)
	c.Dir = p.source
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", c, err, out)
	}
	return nil
}

// buildCaller installs the dependencies of a language's caller and returns its command line. The Go caller needs no
// case of its own, because Build has already compiled it.
func (p *Programs) buildCaller(ctx context.Context, language string) (command []string, err error) {
	switch language {
	case Python:
		p.pythonPath, err = p.fetch(ctx, "python.sh", filepath.Join(p.source, "requirements.txt"))
		return p.interpreterCommand(Python, filepath.Join(p.source, "caller.py")), err
	case Node:
		p.nodeModules, err = p.fetch(ctx, "node.sh", p.source)
		return p.interpreterCommand(Node, filepath.Join(p.source, "caller.js")), err
	case Java:
		if p.jars, err = p.fetch(ctx, "maven.sh", p.source); err != nil {
			return nil, err
		}
		return []string{"java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", p.classPath(), "Caller"},
			p.run(ctx, "javac", "-cp", p.classPath(), "-d", p.dir, "Caller.java", "MutualTLS.java")
	}
	return []string{filepath.Join(p.dir, "caller")}, nil
}

// fetch runs a script of scripts/fetch, and returns the directory into which it has installed the dependencies.
func (p *Programs) fetch(ctx context.Context, script, project string) (string, error) {
	c := exec.CommandContext(ctx, filepath.Join(p.root, "scripts", "fetch", script), project)
	var stderr strings.Builder
	c.Stderr = &stderr
	dir, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", c, err, &stderr)
	}
	return strings.TrimSpace(string(dir)), nil
}

func (p *Programs) classPath() string {
	return strings.Join([]string{filepath.Join(p.jars, "*"), p.dir, p.source}, ":")
}

// PrepareCommand returns the command line that runs a single source file. A Go file is compiled first, and other
// languages use an interpreter. The program can use the same dependencies as the caller for its language.
func (p *Programs) PrepareCommand(ctx context.Context, language, file string) ([]string, error) {
	if language == Go {
		binary := strings.TrimSuffix(file, ".go")
		return []string{binary}, p.run(ctx, "go", "build", "-o", binary, file)
	}
	return p.interpreterCommand(language, file), nil
}

// interpreterCommand returns the command line that runs file with Python, Node or, for Java, jshell.
func (p *Programs) interpreterCommand(language, file string) []string {
	switch language {
	case Python:
		return []string{"env", "PYTHONPATH=" + p.pythonPath, "python3", file}
	case Node:
		return []string{"env", "NODE_PATH=" + p.nodeModules, "node", file}
	}
	return []string{"jshell", "-s", "--class-path", p.classPath(), file}
}
