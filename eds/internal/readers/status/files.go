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
			Text: "cannot reload a changed file, so its previous contents are still in use: " + sanitize.Clean(f.Text),
		})
	}
}
