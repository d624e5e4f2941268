package status

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// chat is a receiver of notifications on loopback.
type chat struct {
	url  string
	read func(context.Context) (string, error) // Returns the texts of all accepted messages.
}

func TestReleaseRecipesDeliverALargeOutage(t *testing.T) {
	harness.Parallel(t)
	for name, start := range map[string]func(*harness.Fleet) chat{
		"discord":  mockChat(parseDiscord),
		"telegram": mockChat(parseTelegram),
		"teams":    mockChat(parseTeams),
		"ntfy":     startNtfy,
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			receiver := start(h)
			h.AddEDS("--notify", writeRecipe(t, name, receiver.url))
			const services = 40
			loseServices(h, services)
			h.Eventually("the chat lists some services and counts the rest", func(ctx context.Context) error {
				text, err := receiver.read(ctx)
				if err != nil {
					return err
				}
				listed, omitted := strings.Count(text, "FIRING RollcallServiceHasNoEndpoint"), 0
				for _, match := range regexp.MustCompile(`(?m)^and (\d+) more`).FindAllStringSubmatch(text, -1) {
					omitted += must.Get(strconv.Atoi(match[1]))(t)
				}
				if listed == 0 || omitted == 0 || listed+omitted < services {
					return fmt.Errorf("the chat has %q", text)
				}
				return nil
			})
		})
	}
}

// writeRecipe writes the manual's file for a receiver, with url in place of the real service.
func writeRecipe(t *testing.T, name, url string) (path string) {
	recipe := docs.CodeBlockWith(t, docs.NotificationsPage, "yaml", name)
	recipe = regexp.MustCompile(`(?m)^webhook: .*`).ReplaceAllString(recipe, "webhook: "+url)
	path = notifying(t, recipe+"\nfor: 2s\n")
	must.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(path), name+"-url"), []byte(url), 0o600))
	return path
}

// loseServices registers services that a client depends on, and then stops them all at once.
func loseServices(h *harness.Fleet, count int) {
	var names []string
	for i := range count {
		app := httptest.NewServer(http.NotFoundHandler())
		defer app.Close()
		name := fmt.Sprint("service-", i)
		path := fmt.Sprintf("/register/%s/%s", name, app.Listener.Addr())
		h.Eventually(name+" is served", func(ctx context.Context) error {
			if _, _, err := h.API.Do(ctx, http.MethodPut, path, ""); err != nil {
				return err
			}
			return harness.HasServed(h.API, name, true)(ctx)
		})
		names = append(names, name)
	}
	subscribeClientTo(h, h.Addresses.XDS, names...)
}

func startNtfy(h *harness.Fleet) chat {
	address := localfleet.LoopbackAddr(harness.FreePort(h.T))
	// This file replaces the machine's own. The exemption from the rate limit is for the test's polling.
	config := filepath.Join(h.T.TempDir(), "server.yml")
	must.NoError(h.T, os.WriteFile(config, []byte("visitor-request-limit-exempt-hosts: 127.0.0.1\n"), 0o600))
	harness.Start(h.T, localfleet.Command{
		Name: "ntfy",
		Path: harness.FetchCondaBinary(h.T, "ntfy"),
		Args: []string{"serve", "--config", config, "--listen-http", address},
	})
	api := localfleet.NewAPI(address)
	read := func(ctx context.Context) (string, error) {
		_, events, err := api.Do(ctx, http.MethodGet, "/YOUR-TOPIC/json?poll=1", "")
		var texts []string
		for line := range strings.Lines(events) {
			var event struct{ Message string }
			if err := json.Unmarshal([]byte(line), &event); err != nil {
				return "", err
			}
			texts = append(texts, event.Message)
		}
		return strings.Join(texts, "\n"), err
	}
	h.Eventually("ntfy answers", func(ctx context.Context) error {
		_, err := read(ctx)
		return err
	})
	return chat{"http://" + address, read}
}

// mockChat returns a function that starts a mock. A message that parse rejects fails the test.
func mockChat(parse func(body []byte) (text string, ok bool)) func(*harness.Fleet) chat {
	return func(h *harness.Fleet) chat {
		var mu sync.Mutex
		var texts []string
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body) // A partial body does not parse.
			text, ok := parse(body)
			if !ok || text == "" || r.Header.Get("Content-Type") != "application/json" {
				h.T.Errorf("the chat rejects a message of %d bytes: %.300s", len(body), body)
				w.WriteHeader(http.StatusBadRequest)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			texts = append(texts, text)
		}))
		h.T.Cleanup(server.Close)
		return chat{server.URL, func(context.Context) (string, error) {
			mu.Lock()
			defer mu.Unlock()
			return strings.Join(texts, "\n"), nil
		}}
	}
}

// parseDiscord stands in for Discord's "Execute Webhook".
func parseDiscord(body []byte) (text string, ok bool) {
	var message struct{ Content string }
	err := json.Unmarshal(body, &message)
	return message.Content, err == nil && utf8.RuneCountInString(message.Content) <= 2000
}

// parseTelegram stands in for the Bot API's sendMessage.
func parseTelegram(body []byte) (text string, ok bool) {
	var message struct {
		ChatID json.Number `json:"chat_id"`
		Text   string
	}
	err := json.Unmarshal(body, &message)
	return message.Text, err == nil && message.ChatID != "" && utf8.RuneCountInString(message.Text) <= 4096
}

// parseTeams stands in for a workflow's webhook, which takes Adaptive Cards in a message of up to 28 KB.
func parseTeams(body []byte) (text string, ok bool) {
	var message struct {
		Type        string
		Attachments []struct {
			ContentType string
			Content     struct {
				Type, Version string
				Body          []struct{ Type, Text string }
			}
		}
	}
	if json.Unmarshal(body, &message) != nil || message.Type != "message" || len(message.Attachments) != 1 {
		return "", false
	}
	contentType, card := message.Attachments[0].ContentType, message.Attachments[0].Content
	isCard := contentType == "application/vnd.microsoft.card.adaptive" && card.Type == "AdaptiveCard" && card.Version != ""
	if !isCard || len(card.Body) != 1 || card.Body[0].Type != "TextBlock" {
		return "", false
	}
	return card.Body[0].Text, len(body) <= 28_000
}
