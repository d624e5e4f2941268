package replace

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// printWayBack says how to return to the previous image. The old containers cannot be kept for that purpose, because
// Compose or a restart policy would start them again.
func (r *replacer) printWayBack() {
	var printed []string
	for _, s := range r.done {
		if s.old.ImageID == "" || s.old.ImageID == s.fresh.ImageID {
			continue
		}
		if line := r.starter.wayBack(s.old, s.fresh); !slices.Contains(printed, line) {
			printed = append(printed, line)
			r.printf("to go back, %s", line)
		}
	}
}

// wayBack uses the image's ID, because the new image may have taken over its name.
func (s commandStarter) wayBack(old, _ containers.Info) string {
	run, isRun := parseRunCommand(s.Command)
	if !isRun || run.imageAt == len(s.Command) {
		return fmt.Sprintf("make the command start the image %s, and run: %s", shortImageID(old), s.repeatWith(s.Command))
	}
	image := []string{shortImageID(old)}
	if len(run.flags["pull"]) > 0 { // No registry knows an image by its ID.
		image = []string{"--pull=never", shortImageID(old)}
	}
	return "run: " + s.repeatWith(slices.Replace(slices.Clone(s.Command), run.imageAt, run.imageAt+1, image...))
}

func (s *composeStarter) wayBack(old, fresh containers.Info) string {
	command := s.environment + s.repeatWith(nil)
	if old.ImageName == fresh.ImageName {
		return fmt.Sprintf("run: docker tag %s && %s", shellword.Join([]string{shortImageID(old), old.ImageName}), command)
	}
	return fmt.Sprintf("give %s the image %s again (its ID is %s), and run: %s",
		old.Labels[containers.ComposeServiceLabel], old.ImageName, shortImageID(old), command)
}

// repeatWith returns the command line of this run with another command, or with none for Compose. It skips the settling
// time, because the previous image is known to work and the new one may be failing requests.
func (o Options) repeatWith(command []string) string {
	own := o.Args[:max(len(o.Args)-len(o.Command), 0)]
	line := []string{"rollcall"}
	for i, arg := range own {
		isSettle := strings.HasPrefix(arg, "--settle") || (i > 0 && own[i-1] == "--settle")
		if !isSettle && arg != "--" {
			line = append(line, arg)
		}
	}
	line = append(line, "--settle", "0s")
	if len(command) > 0 {
		line = slices.Concat(line, []string{"--"}, command)
	}
	return shellword.Join(line)
}

func shortImageID(c containers.Info) string {
	return fmt.Sprintf("%.12s", strings.TrimPrefix(c.ImageID, "sha256:"))
}
