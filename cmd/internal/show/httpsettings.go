package show

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Settings writes a row for each setting of a service, with its value and where that comes from.
func Settings(w io.Writer, now time.Time, s client.ServiceSettings) error {
	t := newTable("SETTING", "VALUE", "FROM")
	var headers []string
	var access fleet.AccessList
	for _, setting := range s.Settings {
		source := setting.Source
		switch {
		case source == client.SourceOperator && s.Override != nil:
			source = strings.TrimSpace("operator " + s.Override.Actor)
			if !s.Override.Until.IsZero() {
				source += ", " + describeExpiry(now, *s.Override)
			}
			if setting.Declared != "" && setting.Declared != setting.Value {
				source += " (the endpoints declare " + shortValue(setting.Name, setting.Declared) + ")"
			}
			if setting.Name == "lb_policy" && s.Override.Policy != setting.Value {
				source += " (replaces " + s.Override.Policy + " because of a request timeout or hold)"
			}
		case source == client.SourceEndpoints && setting.Of > 0:
			source = fmt.Sprintf("%d of %d endpoints", setting.Agree, setting.Of)
		case source == client.SourceServer:
			source = "EDS server"
		}
		value := setting.Value
		if setting.Name == headersSetting && value != "off" {
			headers, value = strings.Split(value, "\n"), "see below"
		}
		if list, ok := (fleet.HTTPSettings{ForwardAuth: value}).AccessList(); ok {
			access, value = list, "see below"
			if list.IsEmpty() {
				value = list.Describe()
			}
		}
		t.addRow(strings.ReplaceAll(setting.Name, "_", "-"), value, source)
	}
	if _, err := t.WriteTo(w); err != nil {
		return err
	}
	// These lists can be too long for a column.
	var text strings.Builder
	addList := func(title string, items []string) {
		if len(items) > 0 {
			text.WriteString("\n" + title + ":\n")
		}
		for _, item := range items {
			text.WriteString("  " + client.Printable(item) + "\n")
		}
	}
	addList("Headers", headers)
	addList("Users", access.UserNames())
	addList("Allowed networks", access.NetworkEntries())
	_, err := io.WriteString(w, text.String())
	return err
}

const headersSetting = "headers"

// shortValue returns a setting's value, or only the names if it is a list of headers.
func shortValue(name, value string) string {
	if name != headersSetting {
		return value
	}
	setting, _ := fleet.FindHTTPSetting(name)
	return strings.TrimPrefix(setting.Describe(value), name+" ")
}

// writeHeaderChanges writes a title, and then each header that is removed (-) or added (+). It writes nothing if the two
// lists have the same headers.
func writeHeaderChanges(w io.Writer, title, before, after string) error {
	var text strings.Builder
	addMissing := func(sign, from, other string) {
		for header := range strings.SplitSeq(from, "\n") {
			if strings.Contains(header, ":") && !slices.Contains(strings.Split(other, "\n"), header) {
				fmt.Fprintf(&text, "  %s %s\n", sign, client.Printable(header))
			}
		}
	}
	addMissing("-", before, after)
	addMissing("+", after, before)
	if text.Len() == 0 {
		return nil
	}
	_, err := fmt.Fprintf(w, "%s\n%s", client.Printable(title), text.String())
	return err
}

// describeHTTPSettings returns a phrase for each setting that is set, such as "sticky" or "request-timeout 2m0s".
func describeHTTPSettings(s fleet.HTTPSettings) (phrases []string) {
	for _, setting := range fleet.AllHTTPSettings() {
		if value := setting.Get(s); value != "" {
			phrases = append(phrases, setting.Describe(value))
		}
	}
	return phrases
}
