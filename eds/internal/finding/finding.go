// Package finding is the catalogue of everything that `rollcall status` can report. The order of problems, the way in
// which the findings of several EDS servers are merged, the alerts, their page in the manual and the API's enum all derive
// from its one table.
//
// The package imports no other part of the server, so every part can use it. The checks are in package status.
package finding

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// Row describes one kind of finding.
type Row struct {
	Kind  Kind
	Scope Scope
	Alert Alert // Zero if the kind raises no alert.
	// The kinds that can cause a problem of this kind within the same service. The first one present is the cause.
	CausedBy []Kind
	// The kinds of broader findings that already cover a note of this kind within the same service.
	CoveredBy []Kind
	Overflow  Overflow // Zero if every problem of this kind is listed.
	// Whether an operator may dismiss later occurrences too, because the condition can be normal for its subject.
	DismissalCanLast bool
	// Whether the check states only a symptom of a service, to which the status adds that service's explanation.
	IsSymptom bool
	// Whether the finding asks an operator to confirm what rollcall cannot know, so that its dismissal is the next step.
	EndsByDismissal bool

	// The rest is the alert's section in docs/alerts.md, in Markdown. A link begins at the root of the repository.
	Meaning  string   // What has happened, and what that does to callers.
	Remedies []string // What an operator can do.
	Commands []string // The shell commands that the last remedy introduces. A test in e2e/manual runs them.
}

// MaxNotifiedBytes is how much of a finding's text a notification includes. An Envoy's NACK message can have thousands.
const MaxNotifiedBytes = 500

// Runbook returns the section of the manual that has the remedies for a kind of problem.
func Runbook(kind Kind) string {
	return "docs/alerts.md#" + strings.ToLower(Lookup(string(kind)).Alert.Name)
}

// Scope says when the findings of different EDS servers are about the same thing.
type Scope int

const (
	// Fleet findings are the same if their service and name are.
	Fleet Scope = iota
	// OneServer findings concern the reporting server itself. They are never merged, because two servers can have the
	// same problem independently.
	OneServer
	// TwoServers findings are reported by both servers of a pair, each about the other.
	TwoServers
)

// Alert describes the alert for a kind of problem. Users route and silence alerts by name and severity, so neither
// may change after a release.
type Alert struct {
	Name       string // Also its heading in docs/alerts.md.
	Severity   string
	PendingFor time.Duration // How long the problem must last before the alert fires.
}

// The severities of alerts.
const (
	Critical = "critical"
	Warning  = "warning"
)

// Overflow describes the summary that stands for the problems of one kind that are too many to list.
type Overflow struct {
	Text    string // What follows "N more".
	Command string // The command that shows them all, if there is one.
}

// All returns the rows of the catalogue in order.
func All() iter.Seq[Row] { return slices.Values(catalogue) }

// Rank returns the position of a kind in the catalogue. Unknown kinds, which come from newer releases, sort last.
func Rank(kind string) int {
	for i := range catalogue {
		if catalogue[i].Kind == Kind(kind) {
			return i
		}
	}
	return len(catalogue)
}

// Lookup returns the row of a kind, or the zero Row if the kind is unknown.
func Lookup(kind string) Row {
	if i := Rank(kind); i < len(catalogue) {
		return catalogue[i]
	}
	return Row{}
}

// AlertSubject returns what identifies the alert for a problem of the merged verdict, in addition to its kind and
// service. A problem between two servers has no subject, because its name depends on which of them reported it.
func AlertSubject(f client.Finding) string {
	if Lookup(f.Kind).Scope == TwoServers {
		return ""
	}
	return f.Name
}
