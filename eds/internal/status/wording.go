package status

import (
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// A check sets a finding's Symptom and Advice, and findAll composes its Text from them. Later steps change a finding only
// with addAdvice and addPrefix, or replace all three fields, because a finding from a 0.10.0 server has nothing but its text.

const clauseSeparator = "; "

func joinClauses(clauses ...string) string {
	return strings.Join(slices.DeleteFunc(clauses, func(c string) bool { return c == "" }), clauseSeparator)
}

// withText returns f with the text that its symptom and advice make.
func withText(f client.Finding) client.Finding {
	f.Text = joinClauses(f.Symptom, f.Advice)
	return f
}

// addAdvice appends clauses to a finding that has its text.
func addAdvice(f *client.Finding, clauses ...string) {
	added := joinClauses(clauses...)
	f.Text, f.Advice = joinClauses(f.Text, added), joinClauses(f.Advice, added)
}

// addPrefix puts prefix before a finding that has its text.
func addPrefix(f *client.Finding, prefix string) {
	f.Text = prefix + f.Text
	if f.Symptom != "" {
		f.Symptom = prefix + f.Symptom
	}
}

// Wording is what a verdict on all servers says in place of a finding that mentions one server's own clients.
type Wording struct {
	Symptom string `json:"symptom"`
	Advice  string `json:"advice,omitempty"`
	aside   string // A clause that only the full text has, because it does not help to repair anything.
}

func (w Wording) text() string { return joinClauses(w.Symptom, w.aside, w.Advice) }

// wordForFleet records the wording of f for a verdict on all servers. The symptom and the advice of f must be final.
func (s *statusBuilder) wordForFleet(f client.Finding, w Wording) {
	if s.fleetWordings == nil {
		s.fleetWordings = make(map[string]Wording)
	}
	s.fleetWordings[withText(f).Text] = w
}

// withSubscribers returns f with the number of clients that ask for its service. Each server counts only its own clients,
// so the wording for the whole fleet has no number.
func (s *statusBuilder) withSubscribers(f client.Finding, clients int) client.Finding {
	f.Advice = plural.Phrase(clients, "Envoy asks for", "Envoys ask for") + " it"
	s.wordForFleet(f, Wording{Symptom: f.Symptom, aside: "Envoys ask for it"})
	return f
}
