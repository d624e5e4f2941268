package provision

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
	"github.com/rollcall-fleet/rollcall/internal/sys/atomicfile"
)

const (
	edsPath        = "/etc/rollcall/eds.yaml"
	agentPath      = "/etc/rollcall/agent.yaml"
	envoyPath      = "/etc/rollcall/envoy.yaml"
	policyPath     = "/etc/rollcall/route-policy.yaml"
	rootsPath      = "/etc/rollcall/acme-ca.pem"
	defaultDataDir = "/var/lib/rollcall"

	maxFileSize = 4 << 20 // In bytes.

	// header is the first line of a file that init writes. The checksum covers the rest, and so reveals an edit.
	header = "# Written by rollcall init, which never overwrites this file once you have edited it. Checksum: "
)

// packagedChecksums identifies the files that the package installs. They are the same in every release.
var packagedChecksums = []string{"0715fc0fae9f1b8b", "5cb20463c17764fe", "6d9af3fc388eb243"}

func checksum(text string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text))) }

// settings is the meaning of a file: a list of values for each key. A PEM file has only the key pemKey.
type settings map[string][]string

const pemKey = "certificates"

func (s settings) get(key string) string {
	if len(s[key]) == 0 {
		return ""
	}
	return s[key][0]
}

// lacking returns the keys of wanted for which s lacks a value, each with all of its wanted values.
func (s settings) lacking(wanted settings) settings {
	missing := make(settings)
	for key, values := range wanted {
		if slices.ContainsFunc(values, func(v string) bool { return !slices.Contains(s[key], v) }) {
			missing[key] = values
		}
	}
	return missing
}

// file is a configuration file as init has found it. A missing file has no settings.
//
//	The file is                               isOurs   isEdited
//	missing, or as the package installed it   false    false
//	as init wrote it                          true     false
//	written by init, and edited since         true     true
//	written or edited by the user only        false    true
type file struct {
	path     string
	settings settings
	isOurs   bool // init has written it, although the user may have edited it since.
	isEdited bool // It is neither missing, nor as the package or init has left it.

	applyWith verb // What makes the running unit use a change. Empty means restart.
}

// unlessEdited returns a setting that init writes by default, or no settings if the user has edited f. The user is free
// to change or remove such a setting.
func (f file) unlessEdited(key, value string) settings {
	if f.isEdited {
		return settings{}
	}
	return settings{key: {value}}
}

// readFile reads the file at path, and passes its text to parse.
func readFile(path string, parse func(path string, text []byte) (settings, error)) (file, error) {
	text, err := reload.ReadFile(path, maxFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		return file{path: path}, nil
	}
	if err != nil {
		return file{}, err
	}
	first, rest, _ := strings.Cut(string(text), "\n")
	isIntact := first == header+checksum(rest) || slices.Contains(packagedChecksums, checksum(string(text)))
	f := file{path: path, isOurs: strings.Contains(string(text), header), isEdited: !isIntact}
	if f.settings, err = parse(path, text); err != nil {
		return file{}, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

func parseYAML(_ string, text []byte) (settings, error) {
	root, err := yamlfile.Parse(text)
	if err != nil {
		return nil, err
	}
	s := make(settings)
	for key, value := range yamlfile.Fields(root) {
		items, isList := yamlfile.Scalars(value)
		if !isList && !yamlfile.IsNull(value) {
			items = append(items, yamlfile.Resolve(value))
		}
		s[key.Value] = nil
		for _, item := range items {
			s[key.Value] = append(s[key.Value], item.Value)
		}
	}
	return s, nil
}

func parsePEM(path string, _ []byte) (settings, error) {
	roots, err := certs.ReadAsPEM(path)
	return settings{pemKey: {roots}}, err
}

// write is a file that init is going to write.
type write struct{ path, text string }

// update returns what to write so that the file has the wanted settings, which is nothing if it has them already. An
// edited file may have further settings, and it is an error if it lacks one. render returns the text for settings.
func (f file) update(wanted settings, render func(settings) string) ([]write, error) {
	missing := f.settings.lacking(wanted)
	switch {
	case f.isEdited && len(missing) > 0:
		return nil, fmt.Errorf("%s has been edited, so it is not overwritten: give it these settings, and %s the "+
			"unit that reads it if that is running:%s", f.path, cmp.Or(f.applyWith, restart), indent(withoutComments(render(missing))))
	case f.isEdited, f.isOurs && maps.EqualFunc(f.settings, wanted, slices.Equal):
		return nil, nil
	}
	text := render(wanted)
	return []write{{f.path, header + checksum(text) + "\n" + text}}, nil
}

func withoutComments(text string) []string {
	return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return line == "" || line[0] == '#' })
}

// indent puts each line on a new, indented line.
func indent(lines []string) string { return "\n    " + strings.Join(lines, "\n    ") }

// save writes the file so that everyone can read it, because the units have users of their own.
func (w write) save() error {
	return atomicfile.Write(w.path, []byte(w.text), func(f *os.File) error {
		return f.Chmod(0o644) // #nosec G302 -- The file holds no secret.
	})
}

// flagComments explains each flag that init sets, in the order of the files.
var flagComments = []struct{ flag, comment string }{
	{"data-dir", "The directory for the database, which rollcall backup saves."},
	{"ip", "The address on which this server listens. Other machines cannot join while it is 127.0.0.1."},
	{"route-policy", "The file that lists the host names which services may claim."},
	{"auto-https", "Obtain and renew a certificate for each routed host."},
	{"acme-directory", "The CA that issues the certificates. It must be the same on every EDS server."},
	{"acme-ca", "The root certificates that verify the CA's server."},
	{"containers", "The socket of the container engine."},
	{"dynamic", "Get the routes to all services from the EDS servers. Without https, Envoy listens on 127.0.0.1:10000."},
	{"https", "Serve HTTPS on port 443 with the fleet's certificates, and redirect port 80."},
}

// flagRenderer returns the function that renders the --config file of a command and of the unit that runs it.
func flagRenderer(command string, applyWith verb, unit string) func(settings) string {
	return func(s settings) string {
		var text strings.Builder
		fmt.Fprintf(&text, "# Each setting is a flag of the command that `rollcall %s --help` describes.\n", command)
		fmt.Fprintf(&text, "# To apply a change, run: systemctl %s %s\n", applyWith, unit)
		for _, f := range flagComments {
			if value := s.get(f.flag); value != "" {
				fmt.Fprintf(&text, "\n# %s\n%s: %s\n", f.comment, f.flag, yamlString(value))
			}
		}
		return text.String()
	}
}

func renderPolicy(s settings) string {
	var text strings.Builder
	text.WriteString("# The host names that each service may claim as a route. The service \"*\" stands for all services.\n" +
		"# Keep this file the same on every EDS server. A change takes effect without a restart.\n\n")
	for _, service := range slices.Sorted(maps.Keys(s)) {
		var hosts []string
		for _, host := range s[service] {
			hosts = append(hosts, strconv.Quote(host))
		}
		fmt.Fprintf(&text, "%q: [%s]\n", service, strings.Join(hosts, ", "))
	}
	return text.String()
}

func renderPEM(s settings) string { return s.get(pemKey) }

// yamlString quotes a value unless YAML would certainly read it as it is.
func yamlString(value string) string {
	if regexp.MustCompile(`^[\w/][\w/.:-]*\w$`).MatchString(value) {
		return value
	}
	return strconv.Quote(value)
}
