package notify

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/internal/config/yamlfile"
	"github.com/rollcall-fleet/rollcall/internal/util/spelling"
)

const maxFileSize = 1 << 20 // In bytes.

// file is the content of the --notify YAML file. Relative paths in it start at its directory.
type file struct {
	Webhook       string   `json:"webhook"`
	WebhookFile   string   `json:"webhook_file"` // A file that contains the URL, for URLs that are secret.
	Body          string   `json:"body"`
	Alertmanagers []string `json:"alertmanagers"`

	AuthorizationFile string `json:"authorization_file"` // A file that contains the Authorization header's value.
	CAFile            string `json:"ca_file"`
	PendingFor        string `json:"for"`
	HeartbeatFile     string `json:"heartbeat_file"` // A file that contains the URL of a dead man's switch.
}

// config is a validated file, together with the contents of the files that it refers to.
type config struct {
	file
	lines      map[string]int // The line number of each key.
	body       bodyTemplate
	pendingFor time.Duration // Zero means each alert's default.

	client        *http.Client
	urls          []string // The receivers' URLs.
	authorization string   // The Authorization header's value, or "".
}

// Files returns the files that the configuration at path refers to. It returns an error if any of them, or the
// configuration itself, cannot be used.
func Files(path string) (secrets, others []string, err error) {
	c, err := readConfig(path)
	if !reload.Usable(err) {
		return nil, nil, err
	}
	secrets, others = c.referencedFiles()
	if c.HeartbeatFile != "" {
		_, heartbeatErr := c.readHeartbeatURL()
		if heartbeatErr != nil {
			err = errors.Join(err, fmt.Errorf("--notify %s: %w", path, c.keyError("heartbeat_file", heartbeatErr)))
		}
	}
	return secrets, others, err
}

func (f file) referencedFiles() (secrets, others []string) {
	none := func(path string) bool { return path == "" }
	return slices.DeleteFunc([]string{f.WebhookFile, f.AuthorizationFile, f.HeartbeatFile},
		none), slices.DeleteFunc([]string{f.CAFile}, none)
}

// watchConfig loads the configuration at path, and reloads it when it or a file that it refers to changes. The
// returned function returns nil until the files are usable.
func watchConfig(path string, files *reload.Watcher, logger *slog.Logger) (func() *config, error) {
	v, err := reload.Watch(files, reload.Source[*config]{
		Feature: "notifications",
		Paths:   []string{path},
		Read:    func() (*config, error) { return readConfig(path) },
		ExtraPaths: func(c *config) []string {
			secrets, others := c.referencedFiles()
			return append(secrets, others...)
		},
		OnChange: func(c *config) { c.warnIfSecretsExposed(logger) },
	})
	if err != nil {
		return nil, err
	}
	if c := v.Get(); c != nil {
		c.warnIfSecretsExposed(logger)
	}
	return v.Get, nil
}

// warnIfSecretsExposed logs the secret files that every user of this machine can access.
func (c *config) warnIfSecretsExposed(logger *slog.Logger) {
	secrets, _ := c.referencedFiles()
	for _, path := range secrets {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o006 != 0 {
			logger.Warn("every user of this machine has access to a secret: chmod 600", "file", path)
		}
	}
}

// readConfig reads a configuration. On error it still returns the part that it could read.
func readConfig(path string) (*config, error) {
	c := &config{lines: make(map[string]int)}
	b, err := reload.ReadFile(path, maxFileSize)
	if err != nil {
		return c, fmt.Errorf("--notify: %w", err)
	}
	root, err := yamlfile.Parse(b)
	if !reload.Usable(err) {
		return c, fmt.Errorf("--notify %s: %w", path, err)
	}
	if err = cmp.Or(c.decode(root, filepath.Dir(path)), err); err != nil {
		err = fmt.Errorf("--notify %s: %w", path, err)
	}
	return c, err
}

// decode reads and validates the fields of root. Relative paths start at dir.
func (c *config) decode(root *yaml.Node, dir string) error {
	if root.Kind != yaml.MappingNode {
		return yamlfile.ErrorAt(root, "want lines such as webhook_file: slack-url")
	}
	target := make(map[string]any) // Pointers to the fields, by key.
	for field, v := range reflect.ValueOf(&c.file).Elem().Fields() {
		target[field.Tag.Get("json")] = v.Addr().Interface()
	}
	for name, value := range yamlfile.Fields(root) {
		key := strings.ToLower(name.Value) // Keys are case-insensitive.
		switch {
		case target[key] == nil:
			return unknownKey(name, slices.Sorted(maps.Keys(target)))
		case c.lines[key] > 0:
			return yamlfile.ErrorAt(name, "%s is given twice, first in line %d", key, c.lines[key])
		}
		c.lines[key] = name.Line
		if yamlfile.IsNull(value) {
			continue
		}
		switch target := target[key].(type) {
		case *[]string:
			urls, err := readURLs(name, value)
			if err != nil {
				return err
			}
			*target = urls
		case *string:
			if value.Kind != yaml.ScalarNode {
				return yamlfile.ErrorAt(name, "%s must be a string: put it in quotes if it begins with a bracket", key)
			}
			if strings.HasSuffix(key, "_file") && strings.Contains(value.Value, "://") {
				// The error for a missing file would show the secret URL in the log and the status.
				return yamlfile.ErrorAt(name, "%s is a URL: store the URL in a file, and give that file's path", key)
			}
			*target = value.Value
		}
	}
	for _, file := range []*string{&c.WebhookFile, &c.AuthorizationFile, &c.CAFile, &c.HeartbeatFile} {
		if *file = userinput.ExpandHome(*file); *file != "" && !filepath.IsAbs(*file) {
			*file = filepath.Join(dir, *file)
		}
	}
	return c.check()
}

func unknownKey(name *yaml.Node, known []string) error {
	if suggestion := spelling.Nearest(name.Value, known); suggestion != "" {
		return yamlfile.ErrorAt(name, "%q is unknown: did you mean %s?", name.Value, suggestion)
	}
	return yamlfile.ErrorAt(name, "%q is unknown: want one of %s", name.Value, strings.Join(known, ", "))
}

func readURLs(name, value *yaml.Node) (urls []string, err error) {
	list, ok := yamlfile.Scalars(value)
	if !ok {
		return nil, yamlfile.ErrorAt(name,
			"%s must be a list of URLs, such as [https://alerts-1.example.org:9093]", name.Value)
	}
	for _, u := range list {
		if err := checkURL(u.Value); err != nil {
			return nil, yamlfile.ErrorAt(u, "%s: %w", name.Value, err)
		}
		urls = append(urls, u.Value)
	}
	return urls, nil
}

// check validates c and fills in its derived fields. The error may be a reload.Incomplete, in which case c is still
// usable.
func (c *config) check() (err error) {
	numReceiverKinds := 0
	for _, isSet := range []bool{c.Webhook != "", c.WebhookFile != "", len(c.Alertmanagers) > 0} {
		if isSet {
			numReceiverKinds++
		}
	}
	if numReceiverKinds != 1 {
		return errors.New("want one of webhook, webhook_file and alertmanagers, such as webhook_file: slack-url")
	}
	if len(c.Alertmanagers) > 0 && c.Body != "" {
		return c.keyError("body", errors.New("it only applies to webhooks: leave it out with alertmanagers"))
	}
	if c.PendingFor != "" {
		if c.pendingFor, err = userinput.Duration(c.PendingFor); err != nil ||
			c.pendingFor < time.Second || c.pendingFor > time.Hour {
			return c.keyError("for", fmt.Errorf("%q: want 1s to 1h, such as 30s", c.PendingFor))
		}
	}
	if c.body, err = parseBody(c.Body); err != nil {
		return c.keyError("body", err)
	}
	if c.Webhook != "" && checkURL(c.Webhook) != nil {
		// The error omits the URL, which may be secret, because it appears in rollcall status.
		err = c.keyError("webhook", errors.New(wantURL))
	}
	var authErr, urlErr error
	if c.AuthorizationFile != "" {
		c.authorization, authErr = readSecret(c.AuthorizationFile)
	}
	c.urls, urlErr = c.receivers()
	if err := errors.Join(err, c.keyError("authorization_file", authErr),
		c.keyError("webhook_file", urlErr)); err != nil {
		return err
	}
	tlsConfig, err := certs.Client(certs.Files{PeerCA: c.CAFile})
	if !reload.Usable(err) {
		return c.keyError("ca_file", err)
	}
	c.client = newClient(tlsConfig)
	return c.keyError("ca_file", err)
}

// newClient returns a client that follows no redirects. With a nil tlsConfig, it trusts the system's CAs.
func newClient(tlsConfig *tls.Config) *http.Client {
	return &http.Client{
		Timeout:       sendTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			Proxy:             http.ProxyFromEnvironment,
			TLSClientConfig:   tlsConfig,
			DisableKeepAlives: true,
			ForceAttemptHTTP2: true,
		},
	}
}

// keyError adds a key and its line number to err. It returns nil if err is nil.
func (c *config) keyError(key string, err error) error {
	if err == nil {
		return nil
	}
	return &textfile.LineError{Line: c.lines[key], Err: fmt.Errorf("%s: %w", key, err)}
}

// receivers returns the URLs to send to.
func (c *config) receivers() (urls []string, err error) {
	switch {
	case c.WebhookFile != "":
		secret, err := readSecret(c.WebhookFile)
		if err == nil && checkURL(secret) != nil {
			err = fmt.Errorf("%s: %s", c.WebhookFile, wantURL) // The error must not include the secret.
		}
		return []string{secret}, err
	case c.Webhook != "":
		return []string{c.Webhook}, nil
	}
	for _, u := range c.Alertmanagers {
		urls = append(urls, strings.TrimSuffix(u, "/")+"/api/v2/alerts")
	}
	return urls, nil
}

// readHeartbeatURL is not part of readConfig, so that a mistake in the heartbeat's file does not turn off the alerts.
func (c *config) readHeartbeatURL() (string, error) {
	if reload.IsPipe(c.HeartbeatFile) {
		return "", fmt.Errorf("%s is a pipe, which can be read only once: want a regular file", c.HeartbeatFile)
	}
	secret, err := readSecret(c.HeartbeatFile)
	// A heartbeat carries no alert, so it may cross a private network unencrypted.
	if err == nil && checkURL(secret) != nil && !isPrivateHTTP(secret) {
		err = fmt.Errorf("%s: want an https URL, or an http URL with a private IP address, such as http://10.0.0.9:3001/",
			c.HeartbeatFile) // The error must not include the secret.
	}
	return secret, err
}

// isPrivateHTTP accepts no host names, because they may resolve to any address.
func isPrivateHTTP(s string) bool {
	u, err := url.Parse(s)
	if err != nil || u.Scheme != "http" {
		return false
	}
	addr, err := netip.ParseAddr(u.Hostname())
	return err == nil && addr.IsPrivate()
}

func readSecret(path string) (string, error) {
	b, err := reload.ReadFile(path, maxFileSize)
	if err != nil {
		return "", fmt.Errorf("read a secret: %w", err)
	}
	secret, err := textfile.Line(b)
	if err != nil {
		err = fmt.Errorf("secret %s: %w", path, err)
	}
	return secret, err
}

const wantURL = "want an https URL, such as https://hooks.example.org/rollcall, or one on this machine"

// checkURL requires HTTPS, except for loopback addresses.
func checkURL(s string) error {
	u, err := url.Parse(s)
	hasHost := err == nil && u.Host != ""
	isLocalHTTP := hasHost && u.Scheme == "http" && isLoopback(u.Hostname())
	if !hasHost || (u.Scheme != "https" && !isLocalHTTP) {
		return fmt.Errorf("%q: %s", s, wantURL)
	}
	return nil
}

func isLoopback(host string) bool {
	addr, err := netip.ParseAddr(host)
	isLoopbackIP := err == nil && addr.Unmap().IsLoopback()
	return host == "localhost" || isLoopbackIP
}

// hostOf returns the host of a URL, which is the only part that is safe to show.
func hostOf(s string) string {
	u, err := url.Parse(s)
	if err != nil {
		return ""
	}
	return u.Host
}
