package sanitize

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestUnprintableTextIsReplaced(t *testing.T) {
	for s, want := range map[string]string{
		"plain ünïcode": "plain ünïcode", "two\nlines\tand": "two lines and", "\x1b[2J": "\ufffd[2J", "\xff\xfe": "\ufffd\ufffd",
		"a\u202eb": "a\ufffdb", "c1\u009b": "c1\ufffd", "zero\u200bwidth": "zero\ufffdwidth", "": "",
	} {
		if got := Clean(s); got != want {
			t.Errorf("%q becomes %q, want %q", s, got, want)
		}
	}
}

func TestWhatPeopleWriteBecomesOneLine(t *testing.T) {
	for s, want := range map[string]string{
		"disk errors\n": "disk errors", "disk\r\n  errors ": "disk errors", "a\tb": "a b", "": "", " \n": "",
		"disque plein\u00a0: voir le ticket": "disque plein : voir le ticket", "1\u202f000": "1 000", "\ufeffsoft\u00adware\u200b": "software",
		"می\u200cخواهم": "می\u200cخواهم", "क्\u200dष": "क्\u200dष", "👩\u200d👧 👍🏽 ❤\ufe0f": "👩\u200d👧 👍🏽 ❤\ufe0f", "🏴\U000e0067\U000e007f": "🏴\U000e0067\U000e007f",
	} {
		if got := Line(s); got != want || strings.ContainsFunc(got, func(r rune) bool { return !IsDisplayable(r) }) || Clean(got) != got {
			t.Errorf("%q becomes %q, want %q", s, got, want)
		}
	}
	for _, s := range []string{"\x1b[2J", "a\u202eb", "a\u2066b", "bell\a", "\xff"} {
		if got := Line(s); got != s || (utf8.ValidString(s) && !strings.ContainsFunc(got, func(r rune) bool { return !IsDisplayable(r) })) {
			t.Errorf("%q becomes %q: what can deceive is not for Line to hide", s, got)
		}
	}
}

func TestDifferentNamesStayDifferent(t *testing.T) {
	for s, want := range map[string]string{
		"envoy-1": "envoy-1", `back\slash`: `back\\slash`, "a\u202eb": `a\u{202e}b`, "\u200b": `\u{200b}`, "\xff": `\x{ff}`, "\ufffd": "\ufffd",
	} {
		if got := Name(s); got != want {
			t.Errorf("%q becomes %q, want %q", s, got, want)
		}
	}
	if HasControls("ünï\u202e") || !HasControls("a\u0085") || !HasControls("a\n") || !HasControls("\xff") {
		t.Error("controls are not told from others")
	}
}

func FuzzText(f *testing.F) {
	f.Add("a", "b\u202e")
	f.Fuzz(func(t *testing.T, a, b string) {
		for _, s := range []string{Clean(a), Name(a), Clean(Line(a))} {
			if !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return !IsDisplayable(r) && r != utf8.RuneError }) {
				t.Errorf("%q becomes %q", a, s)
			}
		}
		if a != b && Name(a) == Name(b) {
			t.Errorf("%q and %q are both %q", a, b, Name(a))
		}
	})
}

func TestLongTextIsCutBetweenCharacters(t *testing.T) {
	for n, want := range map[int]string{0: "", 1: "a", 2: "a", 3: "aé", 4: "aéb", 9: "aéb"} {
		if got := Shorten("aéb", n); got != want || Clip("aéb", n) != want {
			t.Errorf("%d bytes are %q, want %q", n, got, want)
		}
	}
}

func TestFewNamesAreShown(t *testing.T) {
	if got := ShortList([]string{"a", strings.Repeat("b", 300)}); len(got) != 2 || len(got[1]) != maxNameLen {
		t.Errorf("two names are shown as %q", got)
	}
	if got := ShortList(make([]string, maxListedNames+5)); len(got) != maxListedNames+1 || got[maxListedNames] != "and 5 more" {
		t.Errorf("many names are shown as %q", got)
	}
}
