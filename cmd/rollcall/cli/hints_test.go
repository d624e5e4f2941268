package cli

import (
	"regexp"
	"slices"
	"testing"
)

func TestHintsLeadFromUnknownWordsToRealCommands(t *testing.T) {
	var commands []string
	for _, g := range commandGroups {
		commands = append(commands, g.commands...)
	}
	for _, h := range commandHints {
		for _, typed := range h.typed {
			if slices.Contains(commands, typed) {
				t.Errorf("%s is a command, so its hint is never shown", typed)
			}
		}
		for _, match := range regexp.MustCompile(`"rollcall ([a-z-]+)`).FindAllStringSubmatch(h.hint, -1) {
			if !slices.Contains(commands, match[1]) {
				t.Errorf("the hint for %s refers to %s, which is not a command", h.typed[0], match[1])
			}
		}
	}
}
