package console

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
)

// The widths of the windows in which the tests look at the console.
const (
	phoneWidth  = 390
	laptopWidth = 1280
)

func resize(c webconsole.Tab, width int64) {
	c.T.Helper()
	must.NoError(c.T, c.Page.Do(chromedp.EmulateViewport(width, 800)))
	c.Until(fmt.Sprintf("innerWidth === %d", width))
}

// awaitValue waits until the field with a label has a value.
func awaitValue(c webconsole.Tab, label, value string) {
	c.T.Helper()
	c.Until(fmt.Sprintf("fieldOf(%q)?.value === %q", label, value))
}

// awaitMistake waits until the field with a label is marked, and has a message that the user can see without scrolling.
func awaitMistake(c webconsole.Tab, label, message string) {
	c.T.Helper()
	c.Until(fmt.Sprintf(`((field) => field?.ariaInvalid && says(field.nextSibling).includes(%q) && isInView(field.nextSibling))(fieldOf(%q))`,
		message, label))
}

// closeDialog closes the open dialog, and waits until it is gone.
func closeDialog(c webconsole.Tab) {
	c.T.Helper()
	c.Until("press('dialog header button')")
	c.Until("!document.querySelector('dialog')")
}

// assertStored checks that the response to a GET has all the texts.
func assertStored(c webconsole.Tab, path string, texts ...string) {
	c.T.Helper()
	body := c.Request(http.StatusOK, http.MethodGet, path, "")
	for _, text := range texts {
		if !strings.Contains(body, text) {
			c.T.Errorf("%s lacks %s: %s", path, text, body)
		}
	}
}

// awaitRow waits until the row of an endpoint has a text.
func awaitRow(c webconsole.Tab, address, text string) {
	c.T.Helper()
	c.Until(fmt.Sprintf("[...document.querySelectorAll('tr')].map(says).some((row) => row.includes(%q) && row.includes(%q))", address, text))
}
