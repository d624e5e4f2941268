package opterr

import "context"

type commandKey struct{}

// ForCommand marks ctx as that of a rollcall command, whose user sets flags and not a library's options.
func ForCommand(ctx context.Context) context.Context {
	return context.WithValue(ctx, commandKey{}, true)
}

// IsCommand reports whether ctx derives from ForCommand.
func IsCommand(ctx context.Context) bool { return ctx.Value(commandKey{}) != nil }
