package docs

import (
	"slices"
	"testing"
)

func TestPrintedOutputIgnoresOnlyWhatVaries(t *testing.T) {
	t.Parallel()
	page := func(text string) Output { return Output{Text: text} }
	for _, c := range []struct {
		name   string
		shown  Output
		actual string
		match  bool
	}{
		{"padding and line breaks", page("a   b\nc\n"), "a b c", true},
		{"address, id and age", page("10.0.0.7:80 up 6s ae76b953"), "[::1]:41234 up 1m2s 51959f9f", true},
		{"uuid", page("ae76b953-0aa1-40e7-8982-0fb74945fa48"), "51959f9f-a660-4c0a-8278-d581adf32720", true},
		{"times", page("Dec 26 09:55:16 until 2026-12-26 10:55:16"), "Jan  2 10:00:00 until 2027-01-02 11:00:00", true},
		{"latency", page("after 0.5 ms"), "after 12 ms", true},
		{"version", page("servers 10.0.0.5:8080 (0.2.0) and"), "servers 127.0.0.1:8080 (e473a016-dirty) and", true},
		{"omitted lines", page("all is well\n...\n"), "all is well\n\nservices 1\n", true},
		{"ignored numbers", page("12 a second").IgnoringNumbers(), "0.5 a second", true},
		{"rows in any order", page("a 1\nb 2").InAnyOrder(), "b 2\na 1\n", true},
		{"additional rows", page("b 2\n...").InAnyOrder(), "a 1\nb 2\n", true},

		{"another word", page("10.0.0.7:80 up"), "10.0.0.7:80 down", false},
		{"another count", page("2 of 2"), "1 of 2", false},
		{"another kind of value", page("10.0.0.7:80"), "6s", false},
		{"an additional line", page("a"), "a\nb", false},
		{"a missing line", page("a\n...\nb"), "a\nc", false},
		{"another order", page("a\nb"), "b\na", false},
		{"a row too few", page("a\na").InAnyOrder(), "a", false},
		{"a row too many", page("a").InAnyOrder(), "a\nb", false},
	} {
		if err := c.shown.Compare(c.actual); (err == nil) != c.match {
			t.Errorf("%s: want match = %t, got %v", c.name, c.match, err)
		}
	}
}

func TestPrintedOutputDirectlyFollowsItsCommand(t *testing.T) {
	t.Parallel()
	const page = "```sh\nfirst\n```\n\nSome prose.\n\n```text\na diagram\n```\n\n" +
		"```sh\nsecond \\\n  --flag # a comment\n```\n\n```text\none\n\ntwo\n```\n"
	if got := outputsIn(page, "first"); len(got) != 0 {
		t.Errorf("a text block after prose is taken for output: %q", got)
	}
	if got := outputsIn(page, "second --flag"); !slices.Equal(got, []string{"one\n\ntwo\n"}) {
		t.Errorf("the output is %q", got)
	}
}
