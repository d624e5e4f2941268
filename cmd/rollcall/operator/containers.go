package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// containerNoteKind is the kind of the notes about containers that an agent has not registered.
const containerNoteKind = "container"

// containerQueryTimeout keeps an unreachable EDS server from holding up the list of endpoints for long.
const containerQueryTimeout = 3 * time.Second

// unservedContainers describes the containers that have no endpoint, because their agent has refused them, they have
// never passed a health check, or they stopped with their engine. An empty service selects all services. It returns nothing
// if the query fails, because the endpoints are still worth showing.
func unservedContainers(ctx context.Context, c *client.Client, service string) (lines []string) {
	ctx, cancel := context.WithTimeout(ctx, containerQueryTimeout)
	defer cancel()
	verdict, _ := c.Verdict(ctx)
	for _, note := range verdict.Value.Notes {
		// A container whose labels specify no service may be meant for this service.
		mayConcernService := service == "" || note.Service == service || note.Service == ""
		if note.Kind == containerNoteKind && mayConcernService {
			lines = append(lines, client.Printable(note.Text))
		}
	}
	return lines
}

// printUnservedContainers adds the result of unservedContainers below a table of endpoints.
func printUnservedContainers(ctx context.Context, w io.Writer, c *client.Client, service string) (err error) {
	if lines := unservedContainers(ctx, c, service); len(lines) > 0 {
		_, err = fmt.Fprintf(w, "\n%s\n", strings.Join(lines, "\n"))
	}
	return err
}

// withUnservedContainers adds the result of unservedContainers to an error, because a container that could not be
// registered is unknown, and so is a service that has no other.
func withUnservedContainers(ctx context.Context, err error, c *client.Client, service string) error {
	p, isProblem := errors.AsType[*client.Problem](err)
	_, isUnknownName := errors.AsType[cli.UsageError](err)
	_, isUnknownID := errors.AsType[cli.NotFoundError](err)
	if isUnknownName || isUnknownID || (isProblem && p.Status == http.StatusNotFound) {
		if lines := unservedContainers(ctx, c, service); len(lines) > 0 {
			return fmt.Errorf("%w\n%s", err, strings.Join(lines, "\n"))
		}
	}
	return err
}
