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

// policiesThatKeepATag are the values of pull_policy with which Compose neither pulls nor builds an image that exists.
var policiesThatKeepATag = []string{"", "never", "missing", "if_not_present"}

func (s *composeStarter) wayBack(old, fresh containers.Info) string {
	command := s.environment + s.repeatWith(nil)
	name := old.Labels[containers.ComposeServiceLabel]
	var edits strings.Builder
	for _, d := range s.dependencies {
		if d.isJob { // A migration tool may fail on a schema that is newer than it knows.
			fmt.Fprintf(&edits, "take %s out of depends_on unless it can run again, ", d.name)
		}
	}
	if policy := s.project.Services[name].PullPolicy; !slices.Contains(policiesThatKeepATag, policy) {
		fmt.Fprintf(&edits, "remove pull_policy: %s from %s, ", policy, name)
	}
	if old.ImageName == fresh.ImageName {
		command = fmt.Sprintf("docker tag %s && %s", shellword.Join([]string{shortImageID(old), old.ImageName}), command)
	} else {
		fmt.Fprintf(&edits, "give %s the image %s again (its ID is %s), ", name, old.ImageName, shortImageID(old))
	}
	if edits.Len() > 0 {
		edits.WriteString("and ")
	}
	return edits.String() + "run: " + command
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
