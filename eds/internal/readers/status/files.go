package status

import (
	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkFiles reports changed files that this server could not reload.
func (s *statusBuilder) checkFiles(changed []reload.Problem) {
	for _, f := range changed {
		s.addProblem(KindFile, client.Finding{
			Name: f.Files,
			Text: "a changed file cannot be used, and this server keeps what it had: " + sanitize.Clean(f.Text),
		})
	}
}
