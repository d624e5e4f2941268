package browser

import _ "embed"

// helperScript holds JavaScript functions that find elements by their visible text.
//
//go:embed tools.js
var helperScript string
