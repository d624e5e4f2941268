// Package webconsole drives the console of a fleet in Chromium.
package webconsole

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

var chromium browser.Shared

// StopBrowser closes the browser that the tests of a package share. Defer it in TestMain.
func StopBrowser() { chromium.Stop() }

// Tab is a browser tab with the console of a fleet's EDS server. Its methods fail the test on a timeout.
type Tab struct {
	*harness.Fleet
	Page *browser.Page
}

// Open opens the console's first screen in a new tab.
func Open(h *harness.Fleet) Tab {
	h.T.Helper()
	prereq.Browser(h.T)
	page, closeTab, err := chromium.Tab()
	if err != nil {
		h.T.Fatal(err)
	}
	h.T.Cleanup(closeTab)
	c := Tab{h, page}
	c.Visit("")
	return c
}

// Visit goes to a screen.
func (c Tab) Visit(screen string) {
	c.T.Helper()
	must.NoError(c.T, c.Page.Do(chromedp.Navigate("http://"+c.Addresses.HTTP+"/"+screen)))
}

// AwaitText waits until the page shows a text.
func (c Tab) AwaitText(text string) {
	c.T.Helper()
	must.NoError(c.T, c.Page.AwaitText(harness.Context(c.T), text))
}

// Click clicks the control with a label, within the part of the page that has the given text.
func (c Tab) Click(in, name string) {
	c.T.Helper()
	must.NoError(c.T, c.Page.Click(harness.Context(c.T), in, name))
}

// Fill types a value into a field.
func (c Tab) Fill(label, value string) {
	c.T.Helper()
	must.NoError(c.T, c.Page.Fill(harness.Context(c.T), label, value))
}

// AnswerConfirmations sets the answer to the page's confirmation dialogs, until another page is loaded.
func (c Tab) AnswerConfirmations(yes bool) {
	c.T.Helper()
	script := fmt.Sprintf("window.asked = '', window.confirm = (text) => (window.asked = text, %t), true", yes)
	must.Get(browser.Eval[bool](c.Page, script))(c.T)
}

// AwaitConfirmation waits for a question with this text, and forgets it.
func (c Tab) AwaitConfirmation(text string) {
	c.T.Helper()
	script := fmt.Sprintf("window.asked.includes(%q) && ((window.asked = ''), true)", text)
	must.NoError(c.T, c.Page.Until(harness.Context(c.T), script))
}

// Submit submits a dialog, and closes it once it shows a result. It first waits for the dialog, because the page
// behind it can have a button of the same name, and for the preview, which would fail if the change overtook it.
func (c Tab) Submit(name string) {
	c.T.Helper()
	c.AwaitPreview()
	c.Click("", name)
	c.Until("press('dialog .buttons [autofocus]')")
	c.Until("!document.querySelector('dialog')")
}

// AwaitPreview waits until a dialog has loaded, and shows the effect of the latest input.
func (c Tab) AwaitPreview() {
	c.T.Helper()
	must.Get(browser.Eval[bool](c.Page, "new Promise((done) => requestAnimationFrame(() => done(true)))"))(c.T)
	c.Until("front().matches('dialog:has(form)') && !says(front()).includes('Calculating the effect')")
}

// Until waits until a JavaScript expression is true.
func (c Tab) Until(js string) {
	c.T.Helper()
	must.NoError(c.T, c.Page.Until(harness.Context(c.T), js))
}

// AssertNoScriptErrors is like AssertNoProblems, for a test in which the EDS server refuses requests or is away.
func (c Tab) AssertNoScriptErrors() {
	c.T.Helper()
	for _, complaint := range c.Page.TakeProblems("") {
		if !strings.HasPrefix(complaint, "Failed to load resource") {
			c.T.Errorf("the page complained: %s", complaint)
		}
	}
}

// AssertNoProblems checks that the browser has recorded no problem with the page, except for the given paths.
func (c Tab) AssertNoProblems(except ...string) {
	c.T.Helper()
	for _, complaint := range c.Page.TakeProblems("http://" + c.Addresses.HTTP + "/") {
		if !slices.ContainsFunc(except, func(path string) bool { return strings.HasSuffix(complaint, path) }) {
			c.T.Errorf("the page complained: %s", complaint)
		}
	}
}
