package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func TestHelpBeginsWithWhatIsNeededFirst(t *testing.T) {
	short, err := invoke(t, "--help")
	if err != nil {
		t.Fatal(err)
	}
	start, _, _ := strings.Cut(short, "\n\nStart:\n  demo ")
	saysHowToStart := strings.HasPrefix(start, "rollcall is service discovery") && strings.HasSuffix(start, "Try it:\n  rollcall demo")
	if !saysHowToStart || strings.Contains(short, "\n  keygen ") {
		t.Errorf("it is\n%s", short)
	}
	for _, part := range []string{"\nRelease a version:\n  split ", "\n  eds ", "\nRun \"rollcall help all\" to list all commands"} {
		if !strings.Contains(short, part) {
			t.Errorf("%q is not in\n%s", part, short)
		}
	}
}

func TestHelpAllHasEveryCommandOnce(t *testing.T) {
	all, err := invoke(t, "help", "all")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range newRoot().Commands() {
		if n := strings.Count(all, "\n  "+c.Name()+" "); n != 1 && !c.Hidden {
			t.Errorf("%s is there %d times: put it into a group of the help", c.Name(), n)
		}
	}
	if one, err := invoke(t, "help", "drain"); err != nil || !strings.Contains(one, "Usage:\n  rollcall drain ") {
		t.Errorf("of one command it says %v\n%s", err, one)
	}
}

func TestCommandsThatRepeatSetAreNotOfferedButPointToIt(t *testing.T) {
	offered := mustInvoke(t, "help", "all") + mustInvoke(t, "__complete", "") + mustInvoke(t, "__complete", "help", "")
	for _, name := range []string{"near", "lb-policy", "protocol", "warmup", "aperture"} {
		if regexp.MustCompile(`(?m)^ *` + name + `\s`).MatchString(offered) {
			t.Errorf("the help or the completion offers %s", name)
		}
		if _, err := invoke(t, name+"x"); err == nil || strings.Contains(err.Error(), `"`+name+`"`) {
			t.Errorf("a typo of %s gives %v, want an error that does not suggest it", name, err)
		}
		if help := mustInvoke(t, name, "--help"); !strings.Contains(help, "rollcall set SERVICE --"+name) {
			t.Errorf("the help of %s does not point to rollcall set:\n%s", name, help)
		}
	}
}

func TestEveryFlagOfAnEDSServerIsInAGroupOfItsHelp(t *testing.T) {
	c := newEDS()
	groups := make(map[string]int)
	for _, g := range edsFlagGroups {
		for _, name := range g.Flags {
			groups[name]++
		}
	}
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if groups[f.Name] != 1 {
			t.Errorf("--%s is in %d groups: put it into one of edsFlagGroups", f.Name, groups[f.Name])
		}
	})
	help, err := invoke(t, "eds", "--help")
	if err != nil {
		t.Fatal(err)
	}
	var titles []string
	for line := range strings.Lines(help) {
		if strings.HasSuffix(line, ":\n") && !strings.HasPrefix(line, " ") {
			titles = append(titles, line)
		}
	}
	if len(titles) != 9 || titles[len(titles)-1] != "Limits:\n" || !slices.Contains(titles, "Examples:\n") {
		t.Errorf("its parts are %q", titles)
	}
}

func TestCommandsThatRegisterGroupTheirFlagsAndBeginWithTheRequiredOnes(t *testing.T) {
	flagLine := regexp.MustCompile(`(?m)^ +(?:-\w, )?--([a-z0-9-]+)`)
	flagsIn := func(text string) (names []string) {
		for _, match := range flagLine.FindAllStringSubmatch(text, -1) {
			names = append(names, match[1])
		}
		return names
	}
	for name, wantRequired := range map[string][]string{
		"run": {"service", "port"}, "register": {"service", "address"}, "upstream": nil, "agent": nil,
	} {
		help, err := invoke(t, name, "--help")
		if err != nil {
			t.Fatal(err)
		}
		_, examplesAndGroups, _ := strings.Cut(help, "\nExamples:\n")
		_, groups, _ := strings.Cut(examplesAndGroups, "\n\n")
		first, _, _ := strings.Cut(groups, "\n\n")
		var required []string
		if strings.HasPrefix(first, "Required:\n") {
			required = flagsIn(first)
		}
		if !slices.Equal(required, wantRequired) || !strings.Contains(groups, "\nGossip pool:\n") {
			t.Errorf("rollcall %s: want groups that begin with the required flags %q, got\n%s", name, wantRequired, groups)
		}

		c, _, err := newRoot().Find([]string{name})
		if err != nil {
			t.Fatal(err)
		}
		c.InitDefaultHelpFlag() // This also adds the global flags.
		want, shown := flagsIn(c.Flags().FlagUsages()), flagsIn(groups)
		if !slices.Equal(slices.Sorted(slices.Values(shown)), want) {
			t.Errorf("rollcall %s shows the flags %q, want each of %q once: update groupFlags", name, shown, want)
		}
	}
}

func TestShortHelpListsTheEverydayCommands(t *testing.T) {
	short, err := invoke(t, "--help")
	for _, name := range []string{"services", "route", "routes", "set", "overrides", "invite", "console"} {
		if err != nil || !strings.Contains(short, "\n  "+name+" ") {
			t.Errorf("%s is missing: %v\n%s", name, err, short)
		}
	}
}

func TestHelpSaysWhereTheManualIs(t *testing.T) {
	help, err := invoke(t, "help")
	if err != nil || !strings.Contains(help, "docs/ in /usr/share/doc/rollcall") {
		t.Errorf("got error %v and the help\n%s", err, help)
	}
}

func TestWordsOfOtherToolsGetAHint(t *testing.T) {
	for _, c := range []struct{ line, want, misleading string }{
		{"ps -a", `"rollcall hosts"`, "flag"},
		{"logs -f shop", `"rollcall history"`, "flag"},
		{"get", `"rollcall services"`, `"set"`},
		{"rm shop", `"rollcall drain"`, "retire"},
		{"restart", `"rollcall rolling-restart"`, "restore"},
		{"deregister", `"rollcall drain"`, `"register"`},
		{"rollback", `"rollcall ramp back"`, "undo"},
		{"route get", `"rollcall routes"`, `"set"`},
		{"status --json", "did you mean --output json?", " or "},
		{"upstream --json", "unknown flag: --json", "did you mean"},
		{"watch --yaml", "unknown flag: --yaml", "did you mean"},
		{"drain --force", "did you mean --yes?", "mean --for"},
	} {
		_, err := invoke(t, strings.Fields(c.line)...)
		if err == nil || cli.ExitCode(err) != cli.ExitUsage {
			t.Fatalf("rollcall %s: got %v, want a usage error", c.line, err)
		}
		if !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), c.misleading) {
			t.Errorf("rollcall %s: got %q, want %q without %q", c.line, err, c.want, c.misleading)
		}
	}
}

func TestHelpShowsSwitchesWithoutAValue(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"drain", "--help"}, {"help", "run"}, {"eds", "--help"}} {
		help, err := invoke(t, args...)
		if err != nil || !strings.Contains(help, "-h, --help  ") || strings.Contains(help, "[=true") {
			t.Errorf("rollcall %s: %v\n%s", strings.Join(args, " "), err, help)
		}
	}
}
