package notify

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// slackBody is what Slack, and much that followed it, takes.
const slackBody = `{"text":"{{slack}}"}`

const maxLines = 20 // of states in one text; the others are counted

var variable = regexp.MustCompile(`\{\{\s*(\w*)\s*\}\}`)

// body is a JSON document with variables. text/template would make the linker keep every exported method.
type body string

// parseBody checks a body; "" stands for Slack's.
func parseBody(s string) (body, error) {
	if s == "" {
		s = slackBody
	}
	b, values := body(s), source{}.values(nil, time.Time{})
	for _, name := range variable.FindAllStringSubmatch(s, -1) {
		if _, ok := values[name[1]]; !ok {
			return "", fmt.Errorf("it has %s: want {{text}}, {{slack}}, {{status}}, {{server}}, {{fleet}} or {{alerts}}", name[0])
		}
	}
	if !json.Valid(b.fill(values)) {
		return "", fmt.Errorf(`it is no JSON: want something like %s`, slackBody)
	}
	return b, nil
}

// fill puts values, which are parts of JSON, in place of variables.
func (b body) fill(values map[string]string) []byte {
	return variable.ReplaceAllFunc([]byte(b), func(name []byte) []byte {
		return []byte(values[string(variable.FindSubmatch(name)[1])])
	})
}

// slack escapes what would call people: Slack has <!channel>, and Mattermost, which takes the same body, @channel.
var slack = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u200b")

// source is who sends.
type source struct{ fleet, server string }

// values returns the variables of a message. All but alerts are parts of a string.
func (s source) values(notes []Note, now time.Time) map[string]string {
	said, state := s.text(notes), "resolved"
	if len(notes) > 0 && notes[0].Ended.IsZero() { // what lasts comes first
		state = "firing"
	}
	return map[string]string{
		"text": escape(said), "slack": escape(slack.Replace(said)),
		"status": state, "server": escape(s.server), "fleet": escape(s.fleet), "alerts": string(encode(s.alerts(notes, now))),
	}
}

// text has a line for each state, and who says so.
func (s source) text(notes []Note) string {
	var b strings.Builder
	for _, n := range notes[:min(len(notes), maxLines)] {
		b.WriteString(n.line() + "\n")
	}
	if more := len(notes) - maxLines; more > 0 {
		fmt.Fprintf(&b, "and %d more: rollcall status\n", more)
	}
	fmt.Fprintf(&b, "EDS server %s, fleet %s", s.server, s.fleet)
	return b.String()
}

// line says what lasts, and what helps; or what has ended, by its names: its text is no longer true.
func (n Note) line() string {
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

// alertJSON is an alert in Alertmanager's API, and in what that sends itself.
type alertJSON struct {
	Status      string            `json:"status"`
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`
	Fingerprint string            `json:"fingerprint"`
}

// alerts are the notes for programs. One that lasts ends by itself unless it is sent again.
func (s source) alerts(notes []Note, now time.Time) []alertJSON {
	alerts := make([]alertJSON, 0, len(notes)) // not null
	for _, n := range notes {
		a := alertJSON{
			Status: "firing", Fingerprint: n.fingerprint(), StartsAt: earlier(n.Began, now), EndsAt: now.Add(lastsFor),
			Labels:      map[string]string{"alertname": n.Alert, "severity": n.Severity, "fleet": s.fleet},
			Annotations: map[string]string{"summary": sanitize.Clean(n.Text), "server": s.server, "runbook": "docs/alerts.md#" + strings.ToLower(n.Alert)},
		}
		if !n.Ended.IsZero() {
			a.Status, a.EndsAt = "resolved", n.Ended
		}
		for label, value := range map[string]string{"service": n.Service, "subject": n.Subject} {
			if value != "" {
				a.Labels[label] = sanitize.Clean(value)
			}
		}
		for name, value := range map[string]string{"command": n.Command, "because": n.Because} {
			if value != "" {
				a.Annotations[name] = sanitize.Clean(value)
			}
		}
		alerts = append(alerts, a)
	}
	return alerts
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// escape returns s as it is between the quotation marks of JSON.
func escape(s string) string {
	quoted := encode(s)
	return string(quoted[1 : len(quoted)-1])
}

// encode writes values of this package, which always have a JSON form.
func encode(v any) []byte {
	b, _ := json.Marshal(v)
	return b
}
