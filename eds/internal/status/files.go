package status

import (
	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkFiles reports the files that this server cannot use.
func (s *statusBuilder) checkFiles(problems []reload.Problem) {
	for _, f := range problems {
		text := "cannot reload a changed file, so its previous contents are still in use: "
		if f.Disabled != "" {
			text = "this server sends no " + f.Disabled + " until a file is fixed: "
		}
		s.addProblem(finding.KindFile, client.Finding{Name: f.Files, Symptom: text + sanitize.Clean(f.Text)})
	}
}

// checkDisk reports why this server cannot write to its data directory.
func (s *statusBuilder) checkDisk(err error) {
	if err != nil {
		s.addProblem(finding.KindDisk, client.Finding{
			Symptom: "cannot write to the disk that holds --data-dir, so changes may be rejected or lost on restart: " +
				sanitize.Clean(err.Error()),
		})
	}
}
