package browser

import _ "embed"

// toolsJS holds JavaScript functions that find elements by their visible text.
//
//go:embed tools.js
var toolsJS string
