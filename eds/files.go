package eds

import (
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// unfollowed returns the files that have changed and cannot be used. The pool follows its key file itself.
func unfollowed(files *reload.Follower, pool *gossip.Pool, keyFile string) []reload.Problem {
	problems := files.Problems()
	if text := pool.KeyFileProblem(); text != "" {
		problems = append(problems, reload.Problem{Files: keyFile, Text: text})
	}
	return problems
}
