package shellword_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

func TestShellReadsTheWordsThatWereQuoted(t *testing.T) {
	words := []string{"", "two words", "it's", "$HOME", "{a,b}", "größe"}
	for c := rune(1); c < 128; c++ {
		words = append(words, string(c), "a"+string(c)+"b")
	}
	shell := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\000' `+shellword.Join(words))
	shell.Dir = t.TempDir()
	out, err := shell.Output()
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"); !slices.Equal(got, words) {
		t.Errorf("the shell read %q, want %q", got, words)
	}
}

func TestOrdinaryWordsGetNoQuotes(t *testing.T) {
	for _, word := range []string{"web-1.prod", "10.0.0.1:80", "version=2:5%", "/srv/compose.yaml"} {
		if got := shellword.Quote(word); got != word {
			t.Errorf("Quote(%q) = %s, want it unchanged", word, got)
		}
	}
}
