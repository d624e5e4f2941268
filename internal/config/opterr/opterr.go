// Package opterr has the errors about options. Each names the fields that it is about, so that a caller
// with other names for them, such as flags, can say these.
package opterr

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
)

// Name is the field of an option, as an argument of Errorf.
type Name string

// String is how the error of a package names its own option.
func (n Name) String() string { return "option " + string(n) }

// Error is about options.
type Error struct {
	format string
	args   []any
	error
}

// Errorf is fmt.Errorf for an error about options: args that are Names can be renamed.
func Errorf(format string, args ...any) error { return newError(format, args) }

func newError(format string, args []any) *Error {
	return &Error{format, args, fmt.Errorf(format, args...)}
}

// Unwrap returns what fmt.Errorf has made.
func (e *Error) Unwrap() error { return e.error }

// Rename returns err with the names of options replaced, where there are others. One that begins with "option "
// is the caller's own, and can be renamed in turn. The result wraps err. Nil stays nil.
func Rename(err error, names map[string]string) error {
	about := find(err)
	if len(about) == 0 {
		return err
	}
	r := renamed{text: err.Error(), err: err}
	for _, e := range about {
		now := e.rename(names)
		r.text, r.about = strings.ReplaceAll(r.text, e.Error(), now.Error()), append(r.about, now)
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
				args[i] = nameOf(name)
			}
		case error:
			args[i] = Rename(arg, names)
		}
	}
	return newError(e.format, args)
}

func nameOf(text string) any {
	if field, own := strings.CutPrefix(text, "option "); own {
		return Name(field)
	}
	return text
}

// find returns the errors about options in a tree of errors.
func find(err error) (all []*Error) {
	switch e := err.(type) {
	case nil:
		return nil
	case *Error:
		return []*Error{e}
	case renamed:
		return e.about
	case interface{ Unwrap() error }:
		return find(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, err := range e.Unwrap() {
			all = append(all, find(err)...)
		}
	}
	return all
}

// Listen returns err, why no process can listen at addr, as an error that says what to do.
// name is what sets addr: a Name, or a flag.
func Listen(name any, addr netip.AddrPort, err error) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return because{newError("%s %s is in use by another process: stop that process, or choose another address", []any{name, addr}), err}
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return because{newError("%s %s is not an address of this machine: choose one that it has", []any{name, addr}), err}
	case errors.Is(err, syscall.EACCES) && addr.Port() < 1024:
		return because{newError("%s %s needs the right to ports below 1024: AmbientCapabilities=CAP_NET_BIND_SERVICE in a unit of systemd, --sysctl net.ipv4.ip_unprivileged_port_start=0 for a container, the user root, or another port", []any{name, addr}), err}
	default:
		return Errorf("listen at %s %s: %w", name, addr, err)
	}
}

// renamed is an error with other names of options.
type renamed struct {
	text  string
	about []*Error
	err   error
}

func (r renamed) Error() string { return r.text }
func (r renamed) Unwrap() error { return r.err }

// because is an error whose text does not have its cause.
type because struct {
	said  *Error
	cause error
}

func (b because) Error() string   { return b.said.Error() }
func (b because) Unwrap() []error { return []error{b.said, b.cause} }
