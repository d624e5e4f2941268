// Package opterr provides errors about invalid options. Each error records the option fields that it mentions, so that
// a caller can replace them with its own names, such as flags.
//
// For example, a library returns Errorf("%s is in use", Name("HTTP")), which reads "option HTTP is in use". A command
// passes that to Rename with {"HTTP": "--http"}, and the user sees "--http is in use".
package opterr

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
)

// Name marks an argument of Errorf as the name of an option field.
type Name string

// String returns the text used for an option that has not been renamed.
func (n Name) String() string { return "option " + string(n) }

// Error is an error that mentions options.
type Error struct {
	format string
	args   []any
	error
}

// Errorf is like fmt.Errorf, but Rename can later replace the arguments of type Name.
func Errorf(format string, args ...any) error { return newError(format, args) }

// WithHiddenCause is like Errorf, but also wraps a cause that the message leaves out.
func WithHiddenCause(cause error, format string, args ...any) error {
	return hiddenCauseError{newError(format, args), cause}
}

func newError(format string, args []any) *Error {
	return &Error{format, args, fmt.Errorf(format, args...)}
}

// Unwrap returns the error created by fmt.Errorf.
func (e *Error) Unwrap() error { return e.error }

// Rename returns an error that wraps err, with option names replaced according to names. It returns nil if err is nil.
//
// A library that wraps another library can map the inner options to its own, as in {"HTTP": "option Admin"}. A
// replacement that starts with "option " remains a Name, so that the next caller can rename it again.
func Rename(err error, names map[string]string) error {
	optionErrors := findOptionErrors(err)
	if len(optionErrors) == 0 {
		return err
	}
	r := renamedError{text: err.Error(), err: err}
	for _, e := range optionErrors {
		renamed := e.rename(names)
		r.text, r.optionErrors = strings.ReplaceAll(r.text, e.Error(), renamed.Error()), append(r.optionErrors, renamed)
	}
	return r
}

func (e *Error) rename(names map[string]string) *Error {
	args := make([]any, len(e.args))
	for i, arg := range e.args {
		args[i] = arg
		switch arg := arg.(type) {
		case Name:
			if name, ok := names[string(arg)]; ok {
				args[i] = nameOrText(name)
			}
		case error:
			args[i] = Rename(arg, names)
		}
	}
	return newError(e.format, args)
}

// nameOrText returns a Name if text starts with "option ", and otherwise text itself.
func nameOrText(text string) any {
	if field, isOption := strings.CutPrefix(text, "option "); isOption {
		return Name(field)
	}
	return text
}

// findOptionErrors returns the option errors in err's tree.
func findOptionErrors(err error) (all []*Error) {
	switch e := err.(type) {
	case nil:
		return nil
	case *Error:
		return []*Error{e}
	case renamedError:
		return e.optionErrors
	case interface{ Unwrap() error }:
		return findOptionErrors(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, err := range e.Unwrap() {
			all = append(all, findOptionErrors(err)...)
		}
	}
	return all
}

// ListenError turns err, a failure to listen on addr, into an error that says what to do. The option argument
// identifies the setting that addr came from: either a Name, or a flag as a string.
func ListenError(option any, addr netip.AddrPort, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return WithHiddenCause(err, "%s %s is in use by another process: stop that process, or choose another address", option, addr)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return WithHiddenCause(err, "%s %s is not an address of this machine: choose one that it has", option, addr)
	case errors.Is(err, syscall.EACCES) && addr.Port() < 1024:
		return WithHiddenCause(err, "%s %s needs permission to use ports below 1024: "+
			"set AmbientCapabilities=CAP_NET_BIND_SERVICE in a systemd unit, "+
			"pass --sysctl net.ipv4.ip_unprivileged_port_start=0 to a container, run as root, or choose another port",
			option, addr)
	default:
		return Errorf("listen at %s %s: %w", option, addr, err)
	}
}

// renamedError is an error whose option names have been replaced.
type renamedError struct {
	text         string
	optionErrors []*Error
	err          error
}

func (r renamedError) Error() string { return r.text }
func (r renamedError) Unwrap() error { return r.err }

// hiddenCauseError wraps a cause without including it in the message.
type hiddenCauseError struct {
	message *Error
	cause   error
}

func (e hiddenCauseError) Error() string   { return e.message.Error() }
func (e hiddenCauseError) Unwrap() []error { return []error{e.message, e.cause} }
