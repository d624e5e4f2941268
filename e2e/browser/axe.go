package browser

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// AxeSource returns the source of the accessibility checker axe-core, downloading it if necessary. The argument script
// is the path of scripts/fetch/axe.sh.
func AxeSource(script string) (string, error) {
	path, err := exec.Command(script).Output()
	if err != nil {
		return "", fmt.Errorf("get axe-core by %s: %w", script, err)
	}
	source, err := os.ReadFile(strings.TrimSpace(string(path)))
	return string(source), err
}

// AccessibilityViolations runs axe-core on the page and returns one line for each serious or critical violation. It
// checks the given rules, or all rules if none are given.
func (p *Page) AccessibilityViolations(axe string, rules ...string) ([]string, error) {
	loaded, err := Eval[bool](p, "Boolean(window.axe)")
	if err == nil && !loaded {
		_, err = Eval[bool](p, axe+"; true")
	}
	if err != nil {
		return nil, fmt.Errorf("load axe-core: %w", err)
	}
	options := map[string]any{"resultTypes": []string{"violations"}}
	if len(rules) > 0 {
		options["runOnly"] = rules
	}
	chosen, err := json.Marshal(options)
	if err != nil {
		return nil, err
	}
	return Eval[[]string](p, `(async () => {
		const { violations } = await window.axe.run(document, `+string(chosen)+`)
		return violations.filter((v) => ['serious', 'critical'].includes(v.impact))
			.flatMap((v) => v.nodes.map((n) => v.id + ': ' + n.html.slice(0, 200) + ' ' + n.failureSummary.replace(/\s+/g, ' ')))
	})()`)
}
