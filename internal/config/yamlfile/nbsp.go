package yamlfile

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// nbsp is the non-breaking space, which text copied from web pages and word processors often contains.
const nbsp = '\u00a0'

// nbspAsSyntax matches an unquoted scalar that has swallowed indentation or a separator.
var nbspAsSyntax = regexp.MustCompile(`^-?\x{a0}|:\x{a0}|\s\x{a0}+($|#)`)

// parseRepairingNBSP is like parseRepairingComments, but accepts non-breaking spaces as indentation and after a separator.
// Those inside a value stay, except where such a file is ambiguous: at the start of a line, and before a # outside quotes.
//
// To learn which are inside a value, it parses two copies, with spaces and with tabs in their place. Both are white space to
// the syntax, so the values of the two copies differ exactly where they had a non-breaking space.
func parseRepairingNBSP(text []byte) (*yaml.Node, error) {
	root, err := parseRepairingComments(text)
	isClean := err == nil && !hasNBSPAsSyntax(root)
	if isClean || !strings.ContainsRune(string(text), nbsp) {
		return root, err
	}
	spaced, spacedErr := parseRepairingComments(withoutSyntaxNBSP(text, ' '))
	tabbed, _ := parseRepairingComments(withoutSyntaxNBSP(text, '\t'))
	switch {
	case spaced != nil && tabbed != nil:
		restoreNBSP(spaced, tabbed)
		return spaced, spacedErr
	case root == nil && spaced == nil:
		return nil, spacedErr // The other error is probably only about a non-breaking space.
	}
	return root, err
}

func hasNBSPAsSyntax(n *yaml.Node) bool {
	if n.Kind == yaml.ScalarNode {
		return n.Style == 0 && nbspAsSyntax.MatchString(n.Value)
	}
	return slices.ContainsFunc(n.Content, hasNBSPAsSyntax)
}

// withoutSyntaxNBSP returns a copy of text that has spaces for the non-breaking spaces in the indentation of lines and list
// items, and the given character for those after a separator.
func withoutSyntaxNBSP(text []byte, separation rune) []byte {
	isIndentation, followsSeparator := true, false
	previous := '\n'
	return []byte(strings.Map(func(r rune) rune {
		switch {
		case r == nbsp && isIndentation:
			r = ' '
		case r == nbsp && followsSeparator:
			r = separation
		case r != ' ':
			beginsItem := isIndentation && r == '-' && previous != '-'
			isIndentation = r == '\n' || beginsItem
			followsSeparator = strings.ContainsRune(":,[{", r)
		}
		previous = r
		return r
	}, string(text)))
}

// restoreNBSP puts a non-breaking space wherever a value of spaced differs from the same value of tabbed.
func restoreNBSP(spaced, tabbed *yaml.Node) {
	value, other := []rune(spaced.Value), []rune(tabbed.Value)
	for i := range min(len(value), len(other)) {
		if value[i] != other[i] {
			value[i] = nbsp
		}
	}
	spaced.Value = string(value)
	for i := range min(len(spaced.Content), len(tabbed.Content)) {
		restoreNBSP(spaced.Content[i], tabbed.Content[i])
	}
}
