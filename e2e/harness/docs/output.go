package docs

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Output is the output that a page shows for a command: the text block directly after the command's sh block.
//
// It is compared with real output word by word, so padding and line breaks do not matter. Addresses, ports, ids,
// times and durations match any value of the same kind. In the page, "..." matches any text, including whole lines.
//
//	printed(t, page, "rollcall drain web 127.0.0.1:8081").check(t, output)
//	printed(t, page, "rollcall status", "all is well").await(t, home)
//	printed(t, page, "rollcall hosts web").IgnoringNumbers().InAnyOrder().await(t, home)
type Output struct {
	Page, Command, Text string

	anyOrder bool
	ignored  []*regexp.Regexp
}

// commandAndOutput matches an sh block and the text block that directly follows it.
var commandAndOutput = regexp.MustCompile("(?m)^```sh\n((?:(?:[^`\n].*)?\n)*)```\n+```text\n((?:(?:[^`\n].*)?\n)*)```$")

// Printed returns the output that a page shows after the sh block with this command, spelled as Commands returns it.
// If the page shows the command more than once, pass texts that only the wanted output contains.
func Printed(t *testing.T, page, command string, containing ...string) Output {
	t.Helper()
	found := outputsIn(Text(t, page), command)
	found = slices.DeleteFunc(found, func(output string) bool {
		return slices.ContainsFunc(containing, func(text string) bool { return !strings.Contains(output, text) })
	})
	if found = slices.Compact(found); len(found) != 1 {
		t.Fatalf("%s shows %d outputs of %q that contain %q, want 1", page, len(found), command, containing)
	}
	return Output{Page: page, Command: command, Text: found[0]}
}

// outputsIn returns each output that the Markdown text shows for a command.
func outputsIn(markdown, command string) (outputs []string) {
	for _, pair := range commandAndOutput.FindAllStringSubmatch(markdown, -1) {
		if slices.Contains(CommandsIn(pair[1]), command) {
			outputs = append(outputs, pair[2])
		}
	}
	return outputs
}

// Ignoring also accepts any difference in text that matches the regular expression. The expression is applied after
// addresses, ids and times have been replaced with placeholders such as <address>.
func (p Output) Ignoring(expression string) Output {
	p.ignored = append(slices.Clone(p.ignored), regexp.MustCompile(expression))
	return p
}

// IgnoringNumbers accepts any number in place of another, for output with request rates.
func (p Output) IgnoringNumbers() Output { return p.Ignoring(`\d+(\.\d+)?`) }

// InAnyOrder compares line by line and accepts the lines in any order, for tables that are sorted by a random id or
// port. A line with only "..." allows additional lines.
func (p Output) InAnyOrder() Output {
	p.anyOrder = true
	return p
}

// Check fails the test unless the real output matches the page.
func (p Output) Check(t *testing.T, actual string) {
	t.Helper()
	if err := p.Compare(actual); err != nil {
		t.Error(err)
	}
}

// Await runs the command in a terminal, repeatedly, until its output matches the page. Use it only for commands that
// change nothing. The exit code is not checked, because `rollcall status` exits with 5 when it reports a problem.
func (p Output) Await(t *testing.T, home string) {
	t.Helper()
	ctx := harness.Context(t)
	var mismatch error
	err := localfleet.Eventually(ctx, func(context.Context) error {
		process := harness.Terminal(t, home, "sh -c "+shellword.Quote(p.Command))
		defer os.Remove(process.LogFile) // A failure reports the last attempt only.
		if _ = process.Wait(ctx); ctx.Err() != nil && mismatch != nil {
			return mismatch // The output of an attempt that was cut short would hide the real difference.
		}
		mismatch = p.Compare(process.Log())
		return mismatch
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Compare returns an error with both texts unless the real output matches the page.
func (p Output) Compare(actual string) error {
	actual = withoutTurnWarnings(actual)
	if (p.anyOrder && p.matchesInAnyOrder(actual)) || (!p.anyOrder && p.matches(p.Text, actual)) {
		return nil
	}
	return fmt.Errorf("%s shows this output of %q:\n%s\nbut the real output is:\n%s", p.Page, p.Command, p.Text, actual)
}

func (p Output) matches(shown, actual string) bool {
	parts := strings.Split(p.normalize(shown), "...")
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(strings.TrimSpace(part))
	}
	return regexp.MustCompile("^" + strings.Join(parts, ".*") + "$").MatchString(p.normalize(actual))
}

func (p Output) matchesInAnyOrder(actual string) bool {
	unmatched, moreAllowed := nonBlankLines(actual), false
	for _, shown := range nonBlankLines(p.Text) {
		if strings.TrimSpace(shown) == "..." {
			moreAllowed = true
			continue
		}
		i := slices.IndexFunc(unmatched, func(line string) bool { return p.matches(shown, line) })
		if i < 0 {
			return false
		}
		unmatched = slices.Delete(unmatched, i, i+1)
	}
	return moreAllowed || len(unmatched) == 0
}

func nonBlankLines(text string) []string {
	return slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
}

// varying lists what differs from run to run. The order matters, because a later pattern can match part of an earlier
// one.
var varying = []struct {
	pattern     *regexp.Regexp
	placeholder string
}{
	{regexp.MustCompile(`\b\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?`), "<time>"},
	{regexp.MustCompile(`\b([A-Z][a-z]{2} \d\d? )?\d\d:\d\d:\d\d(\.\d+)?\b`), "<time>"},
	{regexp.MustCompile(`\b\d{4}-\d\d-\d\d\b`), "<date>"},
	{regexp.MustCompile(`(\b\d{1,3}(\.\d{1,3}){3}|\[[0-9a-f]*:[0-9a-f:]*\])(:\d+)?`), "<address>"},
	{regexp.MustCompile(`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b`), "<id>"},
	// The version in `rollcall status` is a commit, a tag or a pseudo-version, depending on the build.
	{regexp.MustCompile(`(\bservers (\S*<address>|\S+)) \(\S+\)`), "$1 (<version>)"},
	{regexp.MustCompile(`\b[0-9a-f]{8,}\b`), "<id>"},
	{regexp.MustCompile(`\b(\d+(\.\d+)? ?(ms|µs|s)|(\d+(\.\d+)?[dhms])+)\b`), "<duration>"},
}

func (p Output) normalize(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	for _, v := range varying {
		text = v.pattern.ReplaceAllString(text, v.placeholder)
	}
	for _, pattern := range p.ignored {
		text = pattern.ReplaceAllString(text, "<ignored>")
	}
	return text
}
