package status

import (
	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// files finds those that this server does not follow.
func (s *finder) files(changed []reload.Problem) {
	for _, f := range changed {
		s.problem(File, client.Finding{
			Name: f.Files,
			Text: "a changed file cannot be used, and this server keeps what it had: " + sanitize.Clean(f.Text),
		})
	}
}
