package show

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/advice"
)

const (
	maxAffectedListed = 8 // How many of the things affected by a problem to list by name.
	// maxBriefGroupLines is what a screen of 24 lines leaves for one cause and its effects, after a headline of two lines, the
	// counts, the pointer to --all and the shell's prompt.
	maxBriefGroupLines = 15
)

// findingGroup is a finding together with the findings that it causes.
type findingGroup struct {
	client.Seen
	// The names of the affected services and other objects.
	affected  []string
	summaries []string // The texts of the effects that add to the cause, or that only count further affected objects.
}

// groupByCause merges each finding into the group of its cause, which the server lists directly before it. A finding
// whose cause is not there, such as a note caused by a problem, forms its own group.
func groupByCause(findings []client.Seen, victims []client.Victim) (all []findingGroup) {
	for _, f := range findings {
		last := len(all) - 1
		if f.Because == "" || last < 0 || findingKey(all[last].Finding) != f.Because {
			all = append(all, findingGroup{Seen: f})
			continue
		}
		name := cmp.Or(f.Service, f.Name)
		switch cause := &all[last]; {
		case name == "", addsToCause(f, cause.Seen, victims):
			cause.summaries = append(cause.summaries, cause.withoutRepeatedClauses(f))
		case name != cause.Service && !slices.Contains(cause.affected, name):
			cause.affected = append(cause.affected, name)
		}
	}
	return all
}

// addsToCause reports whether the text of an effect says something about callers that no other finding does. Other
// effects are only listed by name.
func addsToCause(effect, cause client.Seen, victims []client.Victim) bool {
	switch effect.Kind {
	case "site_down", "address_down", "login_down":
		return true
	case "empty":
		isVictim := slices.ContainsFunc(victims, func(v client.Victim) bool { return v.Name == effect.Service })
		return effect.Service != cause.Service && isVictim
	default:
		return effect.Service == cause.Service && effect.Harm != ""
	}
}

// withoutRepeatedClauses returns the text of an effect without the clauses that its cause or an earlier effect has.
func (g findingGroup) withoutRepeatedClauses(effect client.Seen) string {
	if effect.Service != g.Service {
		return effect.Text
	}
	shown := advice.SplitClauses(g.Text)[1:]
	for _, summary := range g.summaries {
		shown = append(shown, advice.SplitClauses(summary)[1:]...)
	}
	clauses := slices.DeleteFunc(advice.SplitClauses(effect.Text), func(c string) bool { return slices.Contains(shown, c) })
	return strings.Join(clauses, "; ")
}

// findingKey returns the string by which Finding.Because refers to f.
func findingKey(f client.Finding) string {
	return strings.Join(slices.DeleteFunc([]string{f.Kind, f.Service, f.Name}, func(s string) bool {
		return s == ""
	}), " ")
}

// findingLayout turns findings into lines.
type findingLayout struct {
	width   int  // The width of the terminal. Zero for a pipe, which gets each text on one line.
	isBrief bool // Whether details are left to --all.
}

// textLines lays out a text. A terminal gets a line for each clause, and the colour applies to the first clause.
func (l findingLayout) textLines(text string, margin int, c colour) (lines []line) {
	text = client.Printable(text)
	if l.width == 0 {
		return []line{{strings.Repeat(" ", margin) + text, c}}
	}
	clauses := advice.SplitClauses(text)
	clauseMargin := max(margin+2, len(indent))
	for _, part := range wrapClause(clauses[0], l.width, margin, clauseMargin+2) {
		lines = append(lines, line{part, c})
	}
	for _, clause := range clauses[1:] {
		for _, part := range wrapClause(clause, l.width, clauseMargin, clauseMargin+2) {
			lines = append(lines, line{text: part})
		}
	}
	return lines
}

// groupLines lays out a cause, its commands and its effects. If headline is not empty, the cause completes that line.
func (l findingLayout) groupLines(g findingGroup, headline string) (lines []line) {
	text, then := g.Text, g.Then
	if l.isBrief {
		text = briefText(g.Finding)
	}
	if l.isBrief && g.ThenDismisses {
		then = ""
	}
	commands := nonEmpty([]string{g.Command, then})
	switch {
	case headline == "":
		lines = l.textLines(text, 2, "")
	case l.width == 0 && len(commands) > 0: // A script may pass on only the first line.
		lines = l.textLines(headline+text+" → "+strings.Join(commands, ", then "), 0, red)
		commands = nil
	default:
		lines = l.textLines(headline+text, 0, red)
	}
	for _, command := range commands {
		lines = append(lines, line{indent + "→ " + client.Printable(command), cyan})
	}
	isRedundant := l.isBrief && g.NamesEffects
	if len(g.affected) > 0 && !isRedundant {
		lines = append(lines, l.textLines("affects: "+joinFirst(g.affected, maxAffectedListed), len(indent), "")...)
	}
	return append(lines, l.effectLines(g.summaries, maxBriefGroupLines-len(lines))...)
}

// effectLines lays out the effects of one cause. If a brief layout has no room for them, it keeps the first clauses of as
// many as fit.
func (l findingLayout) effectLines(effects []string, room int) (lines []line) {
	for _, text := range effects {
		lines = append(lines, l.textLines("and "+text, len(indent), "")...)
	}
	if !l.isBrief || len(lines) <= max(room, 1) {
		return lines
	}
	lines = nil
	omitted := "details"
	for i, text := range effects {
		next := l.textLines("and "+advice.SplitClauses(text)[0], len(indent), "")
		if len(lines)+len(next) >= room {
			omitted = fmt.Sprintf("and %d more", len(effects)-i)
			break
		}
		lines = append(lines, next...)
	}
	return append(lines, line{indent + "… " + omitted + " with --all", grey})
}

// briefText returns the symptom and the advice of f, or its whole text if the server has not sent them.
func briefText(f client.Finding) string {
	return cmp.Or(strings.Join(nonEmpty([]string{f.Symptom, f.Advice}), "; "), f.Text)
}
