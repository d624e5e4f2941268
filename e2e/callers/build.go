// Package callers builds and runs proxyless gRPC applications for the end-to-end tests and benchmarks. A "caller" here
// is a test program that finds a service through xDS and sends requests to it. There is one caller for each language
// that has an xDS client, all with the same behavior, and a backend server for them to call.
package callers

import (
	"context"
	"fmt"
	"maps"
	"os"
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

// mavenDependencyPluginVersion is the version of the Maven plugin that downloads the Java dependencies.
const mavenDependencyPluginVersion = "3.8.1"

// Programs holds the backend and the callers that Build has built.
type Programs struct {
	Backend string
	Callers map[string][]string // Command line of each caller, by language.

	dir, source string
	pythonPath  string // Directory that contains the Python dependencies.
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
		source:  filepath.Join(strings.TrimSpace(string(root)), "e2e", "callers", "testdata"),
	}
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
func (p *Programs) buildCaller(ctx context.Context, language string) ([]string, error) {
	switch language {
	case Python:
		folder, err := exec.CommandContext(ctx, filepath.Join(p.source, "..", "..", "..", "scripts", "fetch-python.sh"),
			filepath.Join(p.source, "requirements.txt")).Output()
		if err != nil {
			return nil, fmt.Errorf("fetch Python dependencies with scripts/fetch-python.sh: %w", err)
		}
		p.pythonPath = strings.TrimSpace(string(folder))
		return p.interpreterCommand(Python, filepath.Join(p.source, "caller.py")), nil
	case Node:
		for _, file := range []string{"package.json", "package-lock.json"} {
			b, err := os.ReadFile(filepath.Join(p.source, file))
			if err == nil {
				err = os.WriteFile(filepath.Join(p.dir, file), b, 0o600)
			}
			if err != nil {
				return nil, err
			}
		}
		return p.interpreterCommand(Node, filepath.Join(p.source, "caller.js")),
			p.run(ctx, "npm", "ci", "--prefix", p.dir, "--ignore-scripts",
				"--no-audit", "--no-fund", "--prefer-offline", "--fetch-retries", "5")
	case Java:
		if err := p.run(ctx, "mvn", "--quiet", "--batch-mode",
			"org.apache.maven.plugins:maven-dependency-plugin:"+mavenDependencyPluginVersion+":copy-dependencies",
			"-DoutputDirectory="+filepath.Join(p.dir, "jars")); err != nil {
			return nil, err
		}
		return []string{"java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", p.classPath(), "Caller"},
			p.run(ctx, "javac", "-cp", p.classPath(), "-d", p.dir, "Caller.java", "MutualTLS.java")
	}
	return []string{filepath.Join(p.dir, "caller")}, nil
}

func (p *Programs) classPath() string {
	return strings.Join([]string{filepath.Join(p.dir, "jars", "*"), p.dir, p.source}, ":")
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
		return []string{"env", "NODE_PATH=" + filepath.Join(p.dir, "node_modules"), "node", file}
	}
	return []string{"jshell", "-s", "--class-path", p.classPath(), file}
}
