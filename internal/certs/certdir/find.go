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

// layouts are the names of a certificate and its key: in full, or what follows the name that both have.
var layouts = []struct {
	cert, key string
	alone     bool // such a certificate without a key is a mistake
}{
	{"fullchain.pem", "privkey.pem", true}, // certbot
	{".crt", ".key", true},                 // lego, Caddy; tls.crt of a secret in Kubernetes
	{".pem", "-key.pem", false},            // mkcert, rollcall certs init
}

// pair is a certificate with its key.
type pair struct{ cert, key string }

// Files returns the certificates in a folder, and their keys.
func Files(dir string) (certificates, keys []string) {
	pairs, _ := find(dir)
	for _, p := range pairs {
		certificates, keys = append(certificates, p.cert), append(keys, p.key)
	}
	return certificates, keys
}

// find returns the pairs in a folder and in those that are in it, sorted by path, and what is wrong, by path.
func find(dir string) (pairs []pair, wrong map[string]error) {
	wrong = make(map[string]error)
	var below []string
	pairs, below = findIn(dir, wrong)
	for _, sub := range below {
		more, _ := findIn(sub, wrong)
		pairs = append(pairs, more...)
	}
	if len(pairs) == 0 && len(wrong) == 0 {
		wrong[dir] = errors.New("it has no certificate: want fullchain.pem with privkey.pem (certbot), NAME.crt with NAME.key (lego), or tls.crt with tls.key (Kubernetes), " +
			"in this folder or in one below it")
	}
	return pairs, wrong
}

func findIn(dir string, wrong map[string]error) (pairs []pair, below []string) {
	files, err := os.ReadDir(dir)
	if err != nil {
		wrong[dir] = err
		return nil, nil
	}
	has := make(map[string]bool, len(files))
	for _, file := range files {
		has[file.Name()] = true
	}
	for _, file := range files {
		name, path := file.Name(), filepath.Join(dir, file.Name())
		if strings.HasPrefix(name, ".") { // a secret in Kubernetes has what its links lead to in folders with such names
			continue
		}
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			below = append(below, path)
			continue
		}
		key, needed := keyOf(name)
		switch {
		case key != "" && has[key] && !strings.HasPrefix(name, "ca."):
			pairs = append(pairs, pair{path, filepath.Join(dir, key)})
		case needed && !isAuthority(name, path):
			wrong[path] = fmt.Errorf("its key is missing: want %s beside it", key)
		}
	}
	return pairs, below
}

// keyOf returns the name of the key of what may be a certificate, or "".
func keyOf(name string) (key string, needed bool) {
	for _, l := range layouts {
		if before, ok := strings.CutSuffix(name, l.cert); ok && (before == "") == (l.cert[0] != '.') {
			return before + l.key, l.alone
		}
	}
	return "", false
}

// isAuthority reports whether a file has the certificate of a CA, as lego and cert-manager write it beside the others.
func isAuthority(name, path string) bool {
	if strings.HasSuffix(name, ".issuer.crt") || strings.HasPrefix(name, "ca.") {
		return true
	}
	list, err := certs.Read(path)
	return len(list) > 0 && list[0].IsCA || errors.Is(err, fs.ErrNotExist)
}
