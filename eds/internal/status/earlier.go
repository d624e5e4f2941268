package status

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// This file is the only place that interprets the English text of a finding. It exists for the reports of earlier
// releases, which lack the fields that say the same. Do not add to it: send a field instead.

// subscriberSuffix matches the end of the text of a KindEmpty finding.
var subscriberSuffix = regexp.MustCompile(`; \d+ Envoys? asks? for it$`)

// fleetTextOfEarlierRelease stands in for Report.FleetTexts, which releases up to 0.3.0 do not send.
func fleetTextOfEarlierRelease(f client.Finding) string {
	switch finding.Kind(f.Kind) {
	case finding.KindEmpty:
		return subscriberSuffix.ReplaceAllString(f.Text, "; Envoys ask for it")
	case finding.KindUnused:
		return strings.Replace(f.Text, " of this server", "", 1)
	default:
		return f.Text
	}
}

// mentionsInEarlierRelease stands in for Finding.Name, which the first releases do not send.
func mentionsInEarlierRelease(f *client.Finding, name string) bool {
	return f.Name == "" && strings.Contains(f.Text, name)
}

// overflowPrefix matches the start of the text of a summary made by truncateProblems.
var overflowPrefix = regexp.MustCompile(`^(\d+) more `)

// omittedCount returns Finding.Omitted. Releases up to 0.7.0 do not send it, and have the number only in the text.
func omittedCount(f client.Finding) int {
	if f.Omitted > 0 || f.Service != "" || f.Name != "" {
		return f.Omitted
	}
	match := overflowPrefix.FindStringSubmatch(f.Text)
	if match == nil {
		return 0
	}
	n, _ := strconv.Atoi(match[1]) // A number that is out of range gives the largest int.
	return n
}
