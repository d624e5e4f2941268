package show

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
)

const (
	maxAsked  = 5 // How many requested but unknown services to list by name.
	maxCaused = 8 // How many of the things affected by a problem to list by name.
)

// Verdict writes the output of rollcall status, which fits on one screen. The first line says what is wrong and which
// command to run.
func Verdict(w io.Writer, v client.Verdict) error {
	var b bytes.Buffer
	line := func(format string, args ...any) { fmt.Fprintln(&b, client.Printable(fmt.Sprintf(format, args...))) }
	problems, notes := byCause(v.Problems), byCause(v.Notes)
	switch n := len(problems); {
	case n == 0 && slices.ContainsFunc(v.Notes, isDown):
		line("no problem, but endpoints are down: see the notes")
	case n == 0:
		line("all is well")
	case n == 1:
		line("problem: %s%s", problems[0].Text, next(problems[0].Finding))
	default:
		line("%d problems, the first: %s%s", n, problems[0].Text, next(problems[0].Finding))
	}
	list := func(found []caused, named int) {
		for i, f := range found {
			if i >= named {
				line("  %s", f.Text)
				for _, command := range commands(f.Finding) {
					line("    → %s", command)
				}
			}
			if len(f.causes) > 0 {
				line("    with it: %s", few(f.causes, maxCaused))
			}
			for _, more := range f.counted {
				line("    and %s", more)
			}
		}
	}
	list(problems, 1)
	if notes = slices.DeleteFunc(notes, func(n caused) bool { return n.Because != "" }); len(notes) > 0 {
		line("notes")
		list(notes, 0)
	}
	line("")
	line("services   %d, %d without an endpoint in service, %d guarded", v.Services.Known, v.Services.Empty, v.Services.Guarded)
	line("endpoints  %d of %d in service, %d lost within an hour", v.Endpoints.Served, v.Endpoints.Known, v.Endpoints.Lost)
	if share := v.Requests.Failed; share != nil {
		line("requests   %s a second, %s %% fail", figure(v.Requests.Each), figure(100**share))
	}
	line("Envoys     %d, %d behind, %d refusing", v.Clients.Connected, v.Clients.Behind, v.Clients.Refusing)
	line("overrides  %d, %d end within an hour, %d without an end", v.Overrides.InForce, v.Overrides.EndingSoon, v.Overrides.WithoutEnd)
	silent := ""
	if n := len(v.Unheard); n > 0 {
		silent = fmt.Sprintf(", %d of which did not answer", n)
	}
	line("servers    %s (%s) and %s%s", v.Server.Address, v.Version, counted(len(v.Servers), "other"), silent)
	if n := len(v.AskedOnly); n > 0 {
		line("asked for  %s: never had a member, check the name", few(v.AskedOnly, maxAsked))
	}
	_, err := w.Write(b.Bytes())
	return err
}

// findingGroup is a finding together with the findings that it causes.
type caused struct {
	client.Seen
	// The names of the affected services and other objects.
	causes  []string
	counted []string // The texts of findings that only count further affected objects, without naming them.
}

// groupByCause merges each finding into the group of its cause, which the server lists directly before it. A finding
// whose cause is not there, such as a note caused by a problem, forms its own group.
func byCause(found []client.Seen) (all []caused) {
	for _, f := range found {
		last := len(all) - 1
		if f.Because == "" || last < 0 || keyOf(all[last].Finding) != f.Because {
			all = append(all, caused{Seen: f})
			continue
		}
		name := cmp.Or(f.Service, f.Name)
		switch cause := &all[last]; {
		case name == "":
			cause.counted = append(cause.counted, f.Text)
		case name != cause.Service && !slices.Contains(cause.causes, name):
			cause.causes = append(cause.causes, name)
		}
	}
	return all
}

// findingKey returns the string by which Finding.Because refers to f.
func keyOf(f client.Finding) string {
	return strings.Join(slices.DeleteFunc([]string{f.Kind, f.Service, f.Name}, func(s string) bool { return s == "" }), " ")
}

// isAboutDownEndpoints reports whether a note is about endpoints that are down.
func isDown(s client.Seen) bool {
	return slices.Contains([]string{"part", "zone", "machine", "version"}, s.Kind)
}

func commands(f client.Finding) []string {
	return slices.DeleteFunc([]string{f.Command, f.Then}, func(s string) bool { return s == "" })
}

// commandSuffix formats the suggested commands of a finding for the end of a line.
func next(f client.Finding) string {
	if list := commands(f); len(list) > 0 {
		return " → " + strings.Join(list, ", then ")
	}
	return ""
}

// joinFirst joins the first limit names, and appends the number of the others.
func few(names []string, most int) string {
	said := strings.Join(names[:min(len(names), most)], ", ")
	if more := len(names) - most; more > 0 {
		said += fmt.Sprintf(" and %d more", more)
	}
	return said
}
