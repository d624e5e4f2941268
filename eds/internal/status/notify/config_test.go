package notify

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

func TestNamedFilesMayBeInTheHomeFolder(t *testing.T) {
	home, path := t.TempDir(), filepath.Join(t.TempDir(), "notify.yaml")
	t.Setenv("HOME", home)
	write(t, filepath.Join(home, "slack-url"), "https://hooks.example.org/a")
	write(t, path, "webhook_file: ~/slack-url")
	if c, err := readConfig(path); err != nil || len(c.urls) != 1 {
		t.Errorf("it sends to %q, %v", c.urls, err)
	}
}

func TestFilesThatCannotBeUsedAreRefused(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "plain"), "http://hooks.example.org/SECRET")
	write(t, filepath.Join(dir, "two"), "Bearer a\nBearer b")
	for yaml, want := range map[string]string{
		"": "want one of",
		"webhook: https://a.example.org\nalertmanagers: [https://b.example.org]": "want one of",
		"webhook: http://hooks.example.org/SECRET":                               "line 1: webhook: want an https URL",
		"webhook: http://localhost.example.org":                                  "want an https URL",
		"alertmanagers: [alertmanager:9093]":                                     "want an https URL",
		"webhook_file: plain":                                                    "plain: want an https URL",
		"webhook_file: https://a.example.org/SECRET":                             "line 1: webhook_file is a URL",
		"heartbeat_file: https://a.example.org/SECRET":                           "line 1: heartbeat_file is a URL",
		"webhook: https://a.example.org\nheartbeat_file: plain":                  "plain: want an https URL",
		"webhook: https://a.example.org\nheartbeat_file: missing":                "line 2: heartbeat_file: read a secret",
		"webhook_file: missing":                                                  "no such file",
		"webhook: https://a.example.org\nauthorization_file: two":                "want one line",
		"webhook: https://a.example.org\nca_file: two":                           "ca_file",
		"webhook: https://a.example.org\nfor: 5":                                 `for`,
		"webhook: https://a.example.org\nfor: 2h":                                `line 2: for: "2h": want 1s to 1h, such as 30s`,
		"webhook: https://a.example.org\nbody: 'text'":                           "not valid JSON",
		"webhook: https://a.example.org\nurl: x":                                 `line 2: "url" is unknown: want one of alertmanagers, authorization_file, body`,
		"Webhook: https://a.example.org\nalertmanger: x":                         `line 2: "alertmanger" is unknown: did you mean alertmanagers?`,
		"webhook: https://a.example.org\nbody: {\"text\": \"{{text}}\"}":         "line 2: body must be a string: put it in quotes",
		"alertmanagers: https://a.example.org":                                   "line 1: alertmanagers must be a list of URLs, such as [",
		"alertmanagers:\n- https://a.example.org\n- b":                           `line 3: alertmanagers: "b": want an https URL, such as https://`,
		"webhook: https://a.example.org\nwebhook: https://b.example.org":         "line 2: webhook is given twice, first in line 1",

		"alertmanagers: [https://a.example.org]\nbody: '{\"text\":\"{{text}}\"}'\n": "leave it out",
	} {
		path := filepath.Join(dir, "notify.yaml")
		write(t, path, yaml)
		if _, _, err := Files(path); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %v, want %q", yaml, err, want)
		}
	}
	write(t, filepath.Join(dir, "notify.yaml"), "webhook: http://[::1]:80/x\nfor: 1m 30s")
	if _, _, err := Files(filepath.Join(dir, "notify.yaml")); err != nil {
		t.Error(err)
	}
}

func TestNotificationsAreTheSameHoweverTheFileIsSaved(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "notify.yaml")
	textfiletest.Check(t, "# für alle\nWebhook: https://hooks.example.org/a\nauthorization_file: secret\nbody: |\n  {\"text\":\"{{text}}\"}\nfor: 30s\n", func(file string) (*config, error) {
		write(t, path, file)
		write(t, filepath.Join(dir, "secret"), "Bearer a\n")
		c, err := readConfig(path)
		if err == nil {
			c.Body, c.body, c.lines, c.client = strings.TrimSpace(c.Body), "", nil, nil // spaces of JSON, and functions
		}
		return c, err
	})
	textfiletest.Check(t, "https://hooks.example.org/a\n", func(file string) ([]string, error) {
		write(t, path, "webhook_file: secret")
		write(t, filepath.Join(dir, "secret"), file)
		c, err := readConfig(path)
		return c.urls, err
	})
	textfiletest.Check(t, "https://kuma.example.org/api/push/a?status=up&msg=OK&ping=\n", func(content string) (string, error) {
		c := config{HeartbeatFile: filepath.Join(dir, "secret")}
		write(t, c.HeartbeatFile, content)
		return c.readHeartbeatURL()
	})
}

func TestFilesOfTheDocumentationCanBeUsed(t *testing.T) {
	doc, err := os.ReadFile("../../../../docs/notifications.md")
	if err != nil {
		t.Fatal(err)
	}
	dir, blocks := t.TempDir(), strings.Split(string(doc), "```yaml\n")[1:]
	write(t, filepath.Join(dir, "authorization"), "Bearer a")
	for _, name := range []string{"discord-url", "telegram-url", "teams-url", "slack-url", "heartbeat-url"} {
		write(t, filepath.Join(dir, name), "https://hooks.example.org/a")
	}
	srv := httptest.NewTLSServer(nil)
	defer srv.Close()
	write(t, filepath.Join(dir, "ca.pem"), caPEM(srv))
	for _, block := range blocks {
		yaml, _, _ := strings.Cut(block, "```")
		write(t, filepath.Join(dir, "notify.yaml"), yaml)
		if _, _, err := Files(filepath.Join(dir, "notify.yaml")); err != nil {
			t.Errorf("%s: %v", yaml, err)
		}
	}
	if len(blocks) < 2 {
		t.Errorf("only %d files", len(blocks))
	}
}
