package main

import "github.com/spf13/pflag"

// serviceFlags reads the parsed flags of a long-running command by name, so it also works without running the command.
type serviceFlags struct{ flags *pflag.FlagSet }

func (s serviceFlags) hasFlag(flag string) bool { return s.flags.Lookup(flag) != nil }

// flagValue returns the value of a flag, or "" if the command has no such flag.
func (s serviceFlags) flagValue(flag string) string {
	if f := s.flags.Lookup(flag); f != nil {
		return f.Value.String()
	}
	return ""
}

// isEmpty reports whether a flag has no value. An empty list prints as "" or "[]", depending on its type.
func (s serviceFlags) isEmpty(flag string) bool {
	return s.flagValue(flag) == "" || s.flagValue(flag) == "[]"
}
