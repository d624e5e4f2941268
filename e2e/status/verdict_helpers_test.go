package status

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// paged is a fleet with two EDS servers, each of which has its console open.
type paged struct {
	*harness.Pair
	pages [2]*browser.Page
}

func openPages(p *harness.Pair) *paged {
	p.T.Helper()
	w := &paged{Pair: p}
	for i := range w.pages {
		w.pages[i] = webconsole.Open(p.Fleet).Page
		w.visit(i)
	}
	return w
}

// visit opens the i-th server's console in its tab.
func (w *paged) visit(i int) {
	w.T.Helper()
	must.NoError(w.T, w.pages[i].Do(chromedp.Navigate("http://"+w.At[i].HTTP+"/")))
}

// bothServers are those of a pair.
var bothServers = []int{0, 1}

// names waits until rollcall status and the open page begin with a problem that has these parts, at each of the servers.
func (w *paged) names(servers []int, parts ...string) {
	w.T.Helper()
	page := fmt.Sprintf("document.title.startsWith('✕') && document.querySelector('h1.bad') && %s", hasAll(".trouble", parts))
	w.verdict(servers, 5, parts, page)
}

// isWell waits until both say at both servers that all is well.
func (w *paged) isWell() {
	w.T.Helper()
	w.verdict(bothServers, 0, []string{"all is well"}, "document.title.startsWith('✓ All is well') && document.querySelector('h1.good') && !document.querySelector('.bad:not(path), .truth p')")
}

// hasAll is JavaScript that says whether the first element of a kind has these parts.
func hasAll(selector string, parts []string) string {
	var all []string
	for _, part := range parts {
		all = append(all, fmt.Sprintf("says(document.querySelector(%q)).includes(%q)", selector, part))
	}
	return strings.Join(all, " && ")
}

// verdict waits for the exit code and the opening of rollcall status, and until page is true, and logs how long each took.
func (w *paged) verdict(servers []int, code int, parts []string, page string) {
	w.T.Helper()
	ctx, began := harness.Context(w.T), time.Now()
	var (
		waiting  sync.WaitGroup
		commands [2]time.Duration
		pages    [2]time.Duration
	)
	timed := func(took *time.Duration, wait func() error) {
		waiting.Go(func() {
			if err := wait(); err != nil {
				w.T.Error(err)
			}
			*took = time.Since(began).Round(100 * time.Millisecond)
		})
	}
	for _, i := range servers {
		timed(&commands[i], func() error { return w.begins(ctx, i, code, parts) })
		timed(&pages[i], func() error { return w.pages[i].Until(ctx, page) })
	}
	if waiting.Wait(); w.T.Failed() {
		w.T.FailNow()
	}
	w.T.Logf("status after %v, the page after %v: %q", commands, pages, parts)
}

// begins waits until rollcall status at the i-th server ends with code, and has these parts in its opening.
func (w *paged) begins(ctx context.Context, i, code int, parts []string) error {
	return awaitOpeningOf(ctx, code, parts, harness.Binary, "status", "--server", w.At[i].HTTP)
}

// opening matches the first line of the status. If that line only names the damage, it also matches the first cause and
// its commands.
var opening = regexp.MustCompile(`^.*(\n\n  .*(\n    → .*)*)?`)

// awaitOpeningOf repeats a command until it exits with code, and has these parts in its opening.
func awaitOpeningOf(ctx context.Context, code int, parts []string, program string, args ...string) error {
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		cmd := exec.CommandContext(ctx, program, args...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() == code && harness.ContainsAll(opening.FindString(string(out)), parts) {
			return nil
		}
		time.Sleep(100 * time.Millisecond) // The poll is slow because each attempt starts a process.
		return fmt.Errorf("%s: want exit code %d and %q, got %v:\n%s", args, code, parts, err, out)
	})
}
