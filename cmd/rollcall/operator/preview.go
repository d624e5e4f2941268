package operator

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// previewAndWrite calls write as a dry run and then for real, and reports whether the change was applied. With
// --dry-run, it prints the preview and stops.
//
// A dangerous change, such as taking a service's last endpoints out of service, must be confirmed. If the write only
// becomes that dangerous because another operator acted after the dry run, the server rejects it (see
// minEndpointsLeft).
func preview[T any](ctx context.Context, d *overrideFlags, out io.Writer, terms client.Terms, write func(client.Terms) (client.Answer[T], error)) (got client.Answer[T], made bool, err error) {
	terms.DryRun = true
	if got, err = write(terms); err != nil {
		return got, false, err
	}
	planned := *got.Preview
	table := func(w io.Writer, _ time.Time) error { return show.Preview(w, planned) }
	if d.dryRun {
		return got, false, d.print(out, got.JSON, table)
	}
	if d.announce && d.output == "table" {
		if err := table(out, time.Time{}); err != nil {
			return got, false, err
		}
	}
	if what, grave := consequence(planned); (what != "" || d.announce) && !d.yes {
		if what == "" {
			what = "this changes " + changedBy(planned)
		}
		if n := len(planned.Changes); d.unnamed && n > 1 && !grave {
			what, grave = fmt.Sprintf("%s, of %d services", what, n), true
		}
		if err := d.confirm(ctx, what, grave); err != nil {
			return got, false, err
		}
	}
	if planned.Replaces != nil {
		d.warn("this " + d.ends + " what another operator has set: " + show.Override(time.Now(), planned.Replaces))
	}
	terms.DryRun, terms.Keep, terms.Wait = false, leastLeft(planned), d.most()
	got, err = write(terms)
	// Do not hide an earlier write of this command that is still unacknowledged.
	if d.waited == nil || d.waited.Acked {
		d.waited = got.Waited
	}
	if err == nil {
		d.replaced = planned.Replaces
	}
	return got, err == nil, err
}

// minEndpointsLeft returns the value for client.Terms.Keep, which is how many endpoints each affected service must
// keep. It is 1, or 0 if the preview already leaves a service without endpoints.
func leastLeft(p client.Preview) int {
	if len(p.Changes) == 0 {
		return min(p.Served.After, 1)
	}
	left := 1
	for _, c := range p.Changes {
		if c.Served.Before > 0 {
			left = min(left, c.Served.After)
		}
	}
	return left
}

// describeRisk returns the warning to show before a write, or "" if there is none. If the write is dangerous, a script
// must pass --yes.
func consequence(p client.Preview) (what string, grave bool) {
	var little []string
	for _, c := range append([]client.Preview{p}, p.Changes...) {
		if c.Split != nil && c.Split.Dropped > 0 {
			return fmt.Sprintf("%v%% of the requests of service %q would fail, since a group has no endpoint in service", c.Split.Dropped, c.Service), true
		}
	}
	for _, c := range p.Changes {
		if 2*c.Served.After < c.Served.Before {
			little = append(little, fmt.Sprintf("%s %d of %d", c.Service, c.Served.After, c.Served.Before))
		}
	}
	switch {
	case len(little) > 0:
		more := ""
		if n := len(little) - mostAlike; n > 0 {
			little, more = little[:mostAlike], fmt.Sprintf(" and %d more", n)
		}
		return "less than half of the endpoints in service would be left: " + strings.Join(little, ", ") + more, true
	case p.Served.Before > 0 && p.Served.After == 0:
		return fmt.Sprintf("no endpoint of service %q would be served any more", p.Service), true
	case len(p.Services.Before) > 0 && len(p.Services.After) == 0:
		return fmt.Sprintf("no service would answer %s any more", p.Route), false
	default:
		return "", false
	}
}

// describeTarget describes the service or the selected endpoints that a write changes.
func changedBy(p client.Preview) string {
	if len(p.Selector) > 0 {
		return "all endpoints with " + p.Selector.String()
	}
	return fmt.Sprintf("service %q", p.Service)
}

// confirm asks whether to continue if in is a terminal. Otherwise it continues without asking, or returns an error that
// asks for --yes if requireYes is set.
func confirm(ctx context.Context, in io.Reader, out io.Writer, what string, inScripts bool) error {
	switch person := isTerminal(in); {
	case !person && !inScripts:
		return nil
	case !person:
		return cli.Usage(fmt.Errorf("%s: pass --yes if that is intended", what))
	}
	fmt.Fprintf(out, "%s. Continue? [y/N] ", what)
	answered := make(chan string, 1)
	go func() { // If the user never answers, this goroutine ends with the process.
		line, _ := bufio.NewReader(in).ReadString('\n')
		answered <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case answer := <-answered:
		if answer != "y" && answer != "yes" {
			return errors.New("nothing was changed")
		}
		return nil
	}
}

func isTerminal(in io.Reader) bool {
	f, ok := in.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
