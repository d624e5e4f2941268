package browser

import (
	"os"

	"github.com/chromedp/chromedp"
)

// headlessShell is the binary of Debian's chromium-headless-shell. The script of that name in PATH would leave the browser
// running when it is killed.
const headlessShell = "/usr/lib/chromium/chromium-headless-shell"

// PreferHeadlessShell is an option of Open that uses Chromium's headless shell if it is installed. The shell renders pages
// with the same engine, but needs less CPU time, because it builds no browser window around each tab.
func PreferHeadlessShell(a *chromedp.ExecAllocator) {
	if _, err := os.Stat(headlessShell); err == nil {
		chromedp.ExecPath(headlessShell)(a)
	}
}
