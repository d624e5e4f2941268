package e2e

import "github.com/rollcall-fleet/rollcall/e2e/browser"

var chromium browser.Shared
