package notify

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// slackBody is the default webhook body, which Slack and compatible services accept.
const slackBody = `{"text":"{{slack}}"}`

const (
	maxLines = 20 // The most notifications listed in one message. The rest are only counted.
	// A receiver that rejects a long message would reject every retry too. Discord has the lowest limit of the common
	// ones, 2,000 characters. This leaves room for a template's own words.
	maxMessageBytes = 1900
)

var variablePattern = regexp.MustCompile(`\{\{\s*(\w*)\s*\}\}`)

// bodyTemplate is a JSON document with {{variables}}. It does not use text/template, which would enlarge the binary by
// making the linker keep every exported method.
type bodyTemplate string

// parseBody validates a body template. An empty string selects slackBody.
func parseBody(s string) (bodyTemplate, error) {
	if s == "" {
		s = slackBody
	}
	b, values := bodyTemplate(s), sender{}.templateValues(nil, time.Time{})
	for _, name := range variablePattern.FindAllStringSubmatch(s, -1) {
		if _, ok := values[name[1]]; !ok {
			return "", fmt.Errorf(
				"it has %s: want {{text}}, {{slack}}, {{status}}, {{server}}, {{fleet}} or {{alerts}}", name[0])
		}
	}
	if !json.Valid(b.render(values)) {
		return "", fmt.Errorf(`it is not valid JSON: want something like %s`, slackBody)
	}
	return b, nil
}

// render replaces the variables with values, which must already be JSON-encoded.
func (b bodyTemplate) render(values map[string]string) []byte {
	return variablePattern.ReplaceAllFunc([]byte(b), func(name []byte) []byte {
		return []byte(values[string(variablePattern.FindSubmatch(name)[1])])
	})
}

// slackEscaper defuses mentions: <!channel> in Slack, and @channel in Mattermost, which accepts the same body.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u200b")

// sender identifies the EDS server that sends a message.
type sender struct{ fleet, server string }

// templateValues returns the variables for a message. All except alerts are escaped for use inside a JSON string.
func (s sender) templateValues(notifications []Notification, now time.Time) map[string]string {
	text, status := s.text(notifications), "resolved"
	if len(notifications) > 0 && notifications[0].Ended.IsZero() { // Firing alerts are sorted first.
		status = "firing"
	}
	return map[string]string{
		"text": escapeJSON(text), "slack": escapeJSON(slackEscaper.Replace(text)),
		"status": status, "server": escapeJSON(s.server),
		"fleet": escapeJSON(s.fleet), "alerts": string(encode(s.alerts(notifications, now))),
	}
}

// text formats as many notifications as fit, one per line, followed by the number of the others and the sender. The
// first notification is always listed, even if only its beginning fits.
func (s sender) text(notifications []Notification) string {
	var list string
	listed := 0
	for _, n := range notifications[:min(len(notifications), maxLines)] {
		room := maxMessageBytes - escapedLen(list+"\n"+s.footer(len(notifications)-listed-1))
		line := n.line()
		if listed > 0 && escapedLen(line) > room {
			break
		}
		list += shortenLine(line, room) + "\n"
		listed++
	}
	return list + s.footer(len(notifications)-listed)
}

func (s sender) footer(omitted int) string {
	from := fmt.Sprintf("EDS server %s, fleet %s", s.server, s.fleet)
	if omitted == 0 {
		return from
	}
	return fmt.Sprintf("and %d more: rollcall status\n%s", omitted, from)
}

// escapedLen returns the bytes that text takes in {{slack}}, which is never shorter than {{text}}.
func escapedLen(text string) int { return len(slackEscaper.Replace(text)) }

// shortenLine cuts a line so that its escapedLen is at most limit, and marks the cut.
func shortenLine(line string, limit int) string {
	if escapedLen(line) <= limit {
		return line
	}
	const mark = "…"
	size := len(mark)
	for i, r := range line {
		size += escapedLen(string(r))
		if size > limit {
			return line[:i] + mark
		}
	}
	return line
}

// line formats a notification as one line. If the alert is firing, the line has its description and a suggested
// command. If it has resolved, the line has only its name and what it affected, because the description is no longer
// true.
func (n Notification) line() string {
	if n.Ended.IsZero() {
		line := "FIRING " + n.Alert + ": " + sanitize.Clean(n.Text)
		if n.Command != "" {
			line += " (" + sanitize.Clean(n.Command) + ")"
		}
		return line
	}
	line := fmt.Sprintf("RESOLVED %s after %s", n.Alert, n.Ended.Sub(n.Began).Round(time.Second))
	if about := strings.TrimSpace(n.Service + " " + n.Subject); about != "" {
		line += ": " + sanitize.Clean(about)
	}
	return line
}

// alertJSON is an alert in the format that Alertmanager accepts in its API and sends in its webhooks.
type alertJSON struct {
	Status      string            `json:"status"`
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`
	Fingerprint string            `json:"fingerprint"`
}

// alerts converts notifications to Alertmanager's format. A firing alert expires after alertTTL unless it is resent.
func (s sender) alerts(notifications []Notification, now time.Time) []alertJSON {
	alerts := make([]alertJSON, 0, len(notifications)) // Encode an empty list as [], not null.
	for _, n := range notifications {
		a := alertJSON{
			Status:      "firing",
			Fingerprint: n.fingerprint(),
			StartsAt:    cmpx.Earlier(n.Began, now),
			EndsAt:      now.Add(alertTTL),
			Labels:      map[string]string{"alertname": n.Alert, "severity": n.Severity, "fleet": s.fleet},
			Annotations: map[string]string{
				"summary": sanitize.Clean(n.Text),
				"server":  s.server,
				"runbook": "docs/alerts.md#" + strings.ToLower(n.Alert),
			},
		}
		if !n.Ended.IsZero() {
			a.Status, a.EndsAt = "resolved", n.Ended
		}
		for label, value := range map[string]string{"service": n.Service, "subject": n.Subject} {
			if value != "" {
				a.Labels[label] = sanitize.Clean(value)
			}
		}
		for name, value := range map[string]string{"command": n.Command, "because": n.Cause} {
			if value != "" {
				a.Annotations[name] = sanitize.Clean(value)
			}
		}
		alerts = append(alerts, a)
	}
	return alerts
}

// escapeJSON escapes s for use inside a JSON string.
func escapeJSON(s string) string {
	quoted := encode(s)
	return string(quoted[1 : len(quoted)-1])
}

// encode marshals one of this package's types, which cannot fail.
func encode(v any) []byte {
	b, _ := json.Marshal(v)
	return b
}
