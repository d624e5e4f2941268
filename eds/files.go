package eds

import (
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// reloadProblems returns the files that cannot be used. The gossip pool reloads its key file itself, so it is asked
// separately.
func reloadProblems(files *reload.Watcher, pool *gossip.Pool, keyFile string) []reload.Problem {
	problems := files.Problems()
	if text := pool.KeyFileProblem(); text != "" {
		problems = append(problems, reload.Problem{Files: keyFile, Text: text})
	}
	return problems
}
