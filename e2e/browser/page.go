// Package browser drives headless Chromium for the tests of the web console. It interacts with a page as a person
// would, by visible text and labels, and records the page's errors and warnings.
package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

const (
	startTimeout = 60 * time.Second // Chromium's first start can take 10 seconds.
	pollInterval = 100 * time.Millisecond
)

// disabledFeatures lists Chromium features that start extra processes for each tab, either for browser UI that a
// headless browser never shows or for pages that might be opened next. Disabling them halves the cost of a tab. The
// first two are repeated from chromedp's defaults.
var disabledFeatures = []string{
	"Translate", "BlinkGenPropertyTrees",
	"PreloadTopChromeWebUI", "WebUIOmniboxPopup", "WebUIOmniboxFullPopup",
	"WebUIOmniboxAimPopup", "SpareRendererForSitePerProcess",
}

// Page is a browser tab. It is not safe for concurrent use.
type Page struct {
	ctx context.Context

	// mu guards the fields below, because chromedp calls recordEvent from its own goroutine.
	mu       sync.Mutex
	requests []string
	problems []string
}

// Browser is a running Chromium.
type Browser struct {
	ctx  context.Context
	stop func()
}

// Start starts a browser with a fresh profile. It runs until ctx is done or Stop is called.
func Start(ctx context.Context, extra ...chromedp.ExecAllocatorOption) (*Browser, error) {
	path, err := exec.LookPath("chromium")
	if err != nil {
		return nil, fmt.Errorf("find a browser: %w: install Debian's package chromium", err)
	}
	opts := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.WSURLReadTimeout(startTimeout),
		ResolveOnly(),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("disable-features", strings.Join(disabledFeatures, ",")))
	if os.Geteuid() == 0 {
		opts = append(opts, chromedp.ModifyCmdFunc(keepOrdinaryPriority))
	}
	b := &Browser{}
	ctx, b.stop = chromedp.NewExecAllocator(ctx, append(opts, extra...)...)
	b.ctx, _ = chromedp.NewContext(ctx) // Canceled along with ctx.
	if err := chromedp.Do(b.ctx); err != nil {
		b.stop()
		return nil, fmt.Errorf("start %s: %w", path, err)
	}
	return b, nil
}

// keepOrdinaryPriority takes away root's right to raise a process's priority. Chromium would use it, and starve the
// other tests.
func keepOrdinaryPriority(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // This is chromedp's default.
	if setpriv, err := exec.LookPath("setpriv"); err == nil {
		cmd.Args = append([]string{setpriv, "--bounding-set=-sys_nice", "--inh-caps=-sys_nice", "--", cmd.Path}, cmd.Args[1:]...)
		cmd.Path = setpriv
	}
}

// Stop closes the browser and waits for it to exit.
func (b *Browser) Stop() { b.stop() }

// Open starts a browser and returns a tab in it. The browser runs until ctx is done or stop is called. The function
// stop waits for the browser to exit.
func Open(ctx context.Context, extra ...chromedp.ExecAllocatorOption) (p *Page, stop func(), err error) {
	b, err := Start(ctx, extra...)
	if err != nil {
		return nil, nil, err
	}
	if p, _, err = b.Tab(); err != nil {
		b.Stop()
	}
	return p, b.Stop, err
}

// Tab opens a new tab that shares no storage or cache with other tabs. Call closeTab to close it.
func (b *Browser) Tab() (p *Page, closeTab func(), err error) {
	p = &Page{}
	p.ctx, closeTab = chromedp.NewContext(b.ctx, chromedp.WithNewBrowserContext(), chromedp.WithListener(p.recordEvent))
	if err := chromedp.Do(p.ctx); err != nil {
		closeTab()
		return nil, nil, fmt.Errorf("open a tab: %w", err)
	}
	return p, closeTab, nil
}

func (p *Page) recordEvent(event any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		p.requests = append(p.requests, e.Request.URL)
	case *network.EventWebSocketCreated:
		p.requests = append(p.requests, e.URL)
	case *log.EventEntryAdded: // This includes Content Security Policy violations.
		p.problems = append(p.problems, strings.TrimSpace(e.Entry.Text+" "+e.Entry.URL))
	case *runtime.EventExceptionThrown:
		text := e.ExceptionDetails.Text
		if e.ExceptionDetails.Exception != nil {
			text += " " + e.ExceptionDetails.Exception.Description
		}
		p.problems = append(p.problems, text)
	case *runtime.EventConsoleAPICalled:
		var text strings.Builder
		text.WriteString("console." + string(e.Type))
		for _, arg := range e.Args {
			text.WriteString(" " + string(arg.Value) + arg.Description)
		}
		p.problems = append(p.problems, text.String())
	}
}

// TakeProblems returns and clears the page's errors, warnings, console output and exceptions, as well as any requests
// that it made outside origin.
func (p *Page) TakeProblems(origin string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := p.problems
	for _, url := range p.requests {
		if !strings.HasPrefix(url, origin) && !strings.HasPrefix(url, "data:") {
			all = append(all, "request to "+url)
		}
	}
	p.problems, p.requests = nil, nil
	return all
}

// Do runs chromedp actions in the tab.
func (p *Page) Do(actions ...chromedp.Action[chromedp.Void]) error {
	return chromedp.Do(p.ctx, actions...)
}

// Eval returns the value of a JavaScript expression, or what its promise resolves to.
func Eval[T any](p *Page, js string) (T, error) {
	return chromedp.Run(p.ctx, chromedp.Evaluate[T](js, chromedp.EvalAwaitPromise))
}

// Until waits until a JavaScript expression is true. The expression can use the functions in tools.js, which is
// embedded as toolsJS.
func (p *Page) Until(ctx context.Context, js string) error {
	for {
		ok, err := Eval[bool](p, "(() => {"+toolsJS+"return Boolean("+js+")})()")
		if ok {
			return nil
		}
		if exception := new(chromedp.ExceptionError); errors.As(err, &exception) {
			return fmt.Errorf("evaluate %s: %w", js, err)
		}
		select { // Other errors are retried, because they can occur during navigation.
		case <-ctx.Done():
			text, _ := Eval[string](p, "document.body.innerText")
			return fmt.Errorf("%s is not true in time (%v); the page says:\n%s\nand complained of %q",
				js, err, text, p.TakeProblems(""))
		case <-time.After(pollInterval):
		}
	}
}

// AwaitText waits until the page contains text. The function says, from tools.js, returns an element's visible text.
func (p *Page) AwaitText(ctx context.Context, text string) error {
	return p.Until(ctx, "says(document.body).includes("+strconv.Quote(text)+")")
}

// Click clicks the element with the given name as soon as it is clickable. If rowText is not empty, Click searches only
// the row, entry or group that contains that text, and a prefix of the name is enough. While a dialog is open, it
// searches only the dialog.
func (p *Page) Click(ctx context.Context, rowText, name string) error {
	return p.Until(ctx, fmt.Sprintf("click(%q, %q)", rowText, name))
}

// Fill enters a value into the field with the given label.
func (p *Page) Fill(ctx context.Context, label, value string) error {
	return p.Until(ctx, fmt.Sprintf("fill(%q, %q)", label, value))
}

// Context returns the tab's chromedp context, for operations that this package does not wrap.
func (p *Page) Context() context.Context { return p.ctx }
