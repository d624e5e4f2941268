package cli

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// flagKeywords lists the keywords of the flags that are plain strings, by the name of the flag. Any other value, such as
// a path, keeps its letter case. Flags from ChoiceVar need no entry.
var flagKeywords = map[string][]string{
	"api":        {"rest", "grpc", "delta", "ads", "delta-ads"},
	"containers": {"none"},
	"for":        {"forever"},
	"if-match":   {"auto"},
	"joined":     {"none"},
	"output":     {"table", "json", "yaml"},
}

// keywordValue is a flag value that accepts its keywords in any letter case, and stores them in lower case.
type keywordValue struct {
	pflag.Value
	keywords []string
}

func (k keywordValue) Set(text string) error {
	if lower := strings.ToLower(text); slices.Contains(k.keywords, lower) {
		text = lower
	}
	return k.Value.Set(text)
}
