package certdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// layouts lists the naming conventions for a certificate and its key. Each is either a full file name or a suffix of a
// shared base name.
var layouts = []struct {
	cert, key string
	// Whether this file name alone identifies a server certificate, so that a missing key is an error.
	alone bool
}{
	{"fullchain.pem", "privkey.pem", true}, // certbot
	{".crt", ".key", true},                 // lego, Caddy, and tls.crt in a Kubernetes secret
	{".pem", "-key.pem", false},            // mkcert, rollcall certs init
}

// pair is the paths of a certificate and its key.
type pair struct{ cert, key string }

// Files returns the paths of the certificates in a directory, and of their keys.
func Files(dir string) (certificates, keys []string) {
	pairs, _ := findPairs(dir)
	for _, p := range pairs {
		certificates, keys = append(certificates, p.cert), append(keys, p.key)
	}
	return certificates, keys
}

// findPairs returns the pairs in dir and its immediate subdirectories, sorted by path. It also returns the problems
// that it found, by path.
func findPairs(dir string) (pairs []pair, problems map[string]error) {
	problems = make(map[string]error)
	var subdirs []string
	pairs, subdirs = findPairsIn(dir, problems)
	for _, sub := range subdirs {
		more, _ := findPairsIn(sub, problems)
		pairs = append(pairs, more...)
	}
	if len(pairs) == 0 && len(problems) == 0 {
		problems[dir] = errors.New("it has no certificate: want fullchain.pem with privkey.pem (certbot), " +
			"NAME.crt with NAME.key (lego), or tls.crt with tls.key (Kubernetes), " +
			"in this directory or one of its subdirectories")
	}
	return pairs, problems
}

func findPairsIn(dir string, problems map[string]error) (pairs []pair, subdirs []string) {
	files, err := os.ReadDir(dir)
	if err != nil {
		problems[dir] = err
		return nil, nil
	}
	has := make(map[string]bool, len(files))
	for _, file := range files {
		has[file.Name()] = true
	}
	for _, file := range files {
		name, path := file.Name(), filepath.Join(dir, file.Name())
		// Kubernetes keeps the targets of a secret's symlinks in hidden directories.
		if strings.HasPrefix(name, ".") {
			continue
		}
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			subdirs = append(subdirs, path)
			continue
		}
		key, keyRequired := keyFileFor(name)
		switch {
		// A pair such as ca.crt and ca.key is a CA, and not the certificate of a site.
		case key != "" && has[key] && !strings.HasPrefix(name, "ca."):
			pairs = append(pairs, pair{path, filepath.Join(dir, key)})
		case keyRequired && !isCAFile(name, path):
			problems[path] = fmt.Errorf("its key is missing: want %s in the same directory", key)
		}
	}
	return pairs, subdirs
}

// keyFileFor returns the name of the key file for a certificate file, or "" if name matches no layout. It also reports
// whether the key must exist.
func keyFileFor(name string) (key string, required bool) {
	for _, l := range layouts {
		// A layout that starts with a dot is a suffix and needs a stem. Any other must be the whole name.
		if stem, ok := strings.CutSuffix(name, l.cert); ok && (stem == "") == (l.cert[0] != '.') {
			return stem + l.key, l.alone
		}
	}
	return "", false
}

// isCAFile reports whether a file contains a CA certificate, which lego and cert-manager write alongside the others.
// It also returns true for a file that cannot be found, such as a dangling link, so that no key is demanded for it.
func isCAFile(name, path string) bool {
	if strings.HasSuffix(name, ".issuer.crt") || strings.HasPrefix(name, "ca.") {
		return true
	}
	list, err := certs.Read(path)
	startsWithCA := len(list) > 0 && list[0].IsCA
	return startsWithCA || errors.Is(err, fs.ErrNotExist)
}
