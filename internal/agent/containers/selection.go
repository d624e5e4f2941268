package containers

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Selection is the engine to which the user has pointed the docker command.
type Selection struct {
	Socket string // A path, or an address such as tcp://HOST:PORT or ssh://HOST. Empty if the context is unreadable.
	Source string // The setting that selects it, for messages.
}

// SelectedEngine returns the engine that DOCKER_HOST or the current Docker context selects. It reports false if the
// docker command uses its default socket.
func SelectedEngine(getenv func(string) string) (s Selection, isSet bool) {
	if host := getenv("DOCKER_HOST"); host != "" {
		return Selection{Socket: strings.TrimPrefix(host, "unix://"), Source: "DOCKER_HOST"}, true
	}
	dir := cmp.Or(getenv("DOCKER_CONFIG"), filepath.Join(getenv("HOME"), ".docker"))
	var config struct {
		CurrentContext string `json:"currentContext"`
	}
	readJSON(filepath.Join(dir, "config.json"), &config)
	name := cmp.Or(getenv("DOCKER_CONTEXT"), config.CurrentContext, "default")
	if name == "default" {
		return s, false
	}
	var meta struct {
		Endpoints map[string]struct {
			Host string `json:"Host"`
		} `json:"Endpoints"`
	}
	// Docker stores each context under the SHA-256 digest of its name.
	readJSON(filepath.Join(dir, "contexts", "meta", fmt.Sprintf("%x", sha256.Sum256([]byte(name))), "meta.json"), &meta)
	return Selection{
		Socket: strings.TrimPrefix(meta.Endpoints["docker"].Host, "unix://"),
		Source: fmt.Sprintf("the Docker context %q", name),
	}, true
}

// readJSON decodes one of Docker's files. Like the docker command, it treats a file that it cannot read as empty.
func readJSON(path string, into any) {
	if text, err := os.ReadFile(path); err == nil { // #nosec G304 -- The file is the user's own configuration.
		_ = json.Unmarshal(text, into)
	}
}

// CheckSocket returns an error if socket is an address of a kind that rollcall cannot connect to.
func CheckSocket(socket string) error {
	if scheme, _, found := strings.Cut(socket, "://"); found && scheme != "tcp" {
		return fmt.Errorf("%s:// is not supported: give the path of a Unix socket, or tcp://HOST:PORT without TLS", scheme)
	}
	return nil
}
