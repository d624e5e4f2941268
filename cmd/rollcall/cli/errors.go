package cli

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/rollcall-fleet/rollcall/client"
)

// These are the exit codes. Scripts depend on them. Codes 3 to 5 are used by the commands that call an EDS server.
const (
	ExitFailed   = 1
	ExitUsage    = 2
	ExitNotFound = 3 // The service, endpoint or override does not exist.
	ExitConflict = 4 // The change conflicts with another operator's.
	ExitProblem  = 5 // The command worked, but found something wrong.
)

// UsageError is a mistake on the command line or in the environment.
type UsageError struct{ err error }

// Usage wraps err in a UsageError.
func Usage(err error) error { return UsageError{err} }

func (e UsageError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e UsageError) Unwrap() error { return e.err }

// NotFoundError reports a service or endpoint that the EDS server does not know.
type NotFoundError struct{ err error }

// NotFound wraps err in a NotFoundError.
func NotFound(err error) error { return NotFoundError{err} }

func (e NotFoundError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e NotFoundError) Unwrap() error { return e.err }

// ExitError makes rollcall exit with a specific code, such as that of a child process.
type ExitError struct {
	Code  int
	Cause error // The error to print, or nil if it is already in the log or the output.
}

func (e ExitError) Error() string {
	if e.Cause != nil {
		return e.Cause.Error()
	}
	return fmt.Sprintf("the program exited with code %d", e.Code)
}

// Unwrap returns the cause, if any.
func (e ExitError) Unwrap() error { return e.Cause }

// ExitCode returns the exit code for err, which must not be nil.
func ExitCode(err error) int {
	if exit, ok := errors.AsType[ExitError](err); ok {
		return exit.Code
	}
	if _, ok := errors.AsType[UsageError](err); ok {
		return ExitUsage
	}
	if _, ok := errors.AsType[NotFoundError](err); ok {
		return ExitNotFound
	}
	if p, ok := errors.AsType[*client.Problem](err); ok {
		switch p.Status {
		case http.StatusBadRequest:
			return ExitUsage
		case http.StatusNotFound:
			return ExitNotFound
		case http.StatusConflict, http.StatusPreconditionFailed:
			return ExitConflict
		}
	}
	return ExitFailed
}
