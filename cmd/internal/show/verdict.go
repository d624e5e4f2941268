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
	maxAsked  = 5 // services that are only asked for, by name
	maxCaused = 8 // things that a problem has taken with it, by name
)

// Verdict writes one screen. Its first line says what is wrong, and what to type.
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

// caused is a finding, and what else it has taken with it, by name.
type caused struct {
	client.Seen
	causes  []string
	counted []string // what the answer says of those that it does not name
}

// byCause puts findings together that have one cause. Each cause comes right before them; what a problem causes may be a note,
// which stays by itself.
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

// keyOf is how Because names a finding.
func keyOf(f client.Finding) string {
	return strings.Join(slices.DeleteFunc([]string{f.Kind, f.Service, f.Name}, func(s string) bool { return s == "" }), " ")
}

// isDown reports whether a note is about endpoints that are missing.
func isDown(s client.Seen) bool {
	return slices.Contains([]string{"part", "zone", "machine", "version"}, s.Kind)
}

func commands(f client.Finding) []string {
	return slices.DeleteFunc([]string{f.Command, f.Then}, func(s string) bool { return s == "" })
}

// next has the commands of a finding, for the end of a line.
func next(f client.Finding) string {
	if list := commands(f); len(list) > 0 {
		return " → " + strings.Join(list, ", then ")
	}
	return ""
}

// few joins the first names, and counts the others.
func few(names []string, most int) string {
	said := strings.Join(names[:min(len(names), most)], ", ")
	if more := len(names) - most; more > 0 {
		said += fmt.Sprintf(" and %d more", more)
	}
	return said
}
