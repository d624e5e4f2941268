package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// tools holds a temporary directory, and the paths of the programs that the chosen stacks need, by name.
type tools struct {
	dir   string
	paths map[string]string
}

// findTools builds or fetches the programs that the stacks need. The working directory must be the root of the module.
func findTools(ctx context.Context, dir string, stacks []stack) (tools, error) {
	t := tools{dir: dir, paths: make(map[string]string)}
	needed := []string{"app"}
	for _, s := range stacks {
		needed = append(needed, s.programs...)
	}
	for _, name := range needed {
		if t.paths[name] != "" {
			continue
		}
		path, err := findProgram(ctx, dir, name)
		if err != nil {
			return t, fmt.Errorf("find %s, which `make bench BENCH=peers` installs: %w", name, err)
		}
		t.paths[name] = path
	}
	return t, nil
}

func findProgram(ctx context.Context, dir, name string) (string, error) {
	switch name {
	case "app":
		path := filepath.Join(dir, name)
		_, err := output(ctx, "go", "build", "-o", path, "./e2e/bench/peers/app")
		return path, err
	case "rollcall":
		return binaries.Build(ctx, dir)
	case "envoy":
		return envoy.Find("")
	case "caddy": // Debian's Caddy 2.6 loses the body of a request whose connection fails, and so cannot retry it.
		return output(ctx, "scripts/fetch/program.sh", name, "2.11.2")
	case "consul":
		return output(ctx, "scripts/fetch/program.sh", name, "1.7.3")
	case "traefik":
		return output(ctx, "scripts/fetch/program.sh", name, "3.7.1")
	default:
		return exec.LookPath(name)
	}
}

// output runs a command and returns what it prints to stdout.
func output(ctx context.Context, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", name, strings.Join(args, " "), err)
	}
	return strings.TrimSpace(string(out)), nil
}
