package install

import (
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

// callsAfterAdvice is how many calls, one a second, show the effect of a command. It reaches Envoy within milliseconds.
const callsAfterAdvice = 5

// commandInText matches a command in the text of a finding, which also quotes settings and log messages.
var commandInText = regexp.MustCompile("`((?:rollcall|docker|systemctl|journalctl) [^`]+)`")

// advice is a command that a finding suggests, and the machine on which its reader would run it.
type advice struct {
	command string
	machine *rentedMachine
}

// followAdvice runs every command that a problem or a note has suggested since the faults began. Like an operator in a
// hurry, it ignores conditions such as "if the site is gone for good". No caller may be worse off:
//
//	Before the advice           Afterwards
//	No call has failed          No call fails.
//	Most recent calls succeed   Most calls succeed.
//	Most recent calls fail      The usual repair still works, which awaitWell checks later.
func (p *productionFleet) followAdvice(faultsBegan time.Time) {
	suggested := p.adviceIn(p.monitor.viewsSince(faultsBegan)...)
	if len(suggested) == 0 {
		return
	}
	start := time.Now()
	before, hadFailed := make(map[siteAt]callTally), make(map[siteAt]bool)
	for at, caller := range p.callers {
		before[at] = caller.tallySince(start.Add(-10 * time.Second))
		hadFailed[at] = caller.tallySince(faultsBegan).failed > 0
	}
	for _, a := range suggested {
		p.runAdvice(a)
	}
	end := time.Now()

	for at, caller := range p.callers {
		if !before[at].mostlySucceeds() {
			continue
		}
		stillWorks := caller.awaitMostlySucceeds(end)
		after := caller.tallySince(start)
		if !stillWorks || (after.failed > 0 && !hadFailed[at]) {
			p.T.Errorf("the advice has harmed %v: before it, %s; since then, %s", at, before[at], after)
		}
	}
	p.logf("followed %d pieces of advice in %s", len(suggested), time.Since(start).Round(time.Second))
}

// adviceIn returns each piece of advice once, in the order in which it appeared.
func (p *productionFleet) adviceIn(views ...operatorView) (all []advice) {
	for _, view := range views {
		for _, f := range slices.Concat(view.problems, view.notes) {
			for _, command := range suggestedCommands(f) {
				a := advice{command, p.web1}
				if isMeantFor("web-2", command, f) {
					a.machine = p.web2
				}
				if !slices.Contains(all, a) {
					all = append(all, a)
				}
			}
		}
	}
	return all
}

// suggestedCommands leaves out Finding.IfIntended, which is no remedy: it declares that the outage is none.
func suggestedCommands(f client.Finding) []string {
	commands := []string{f.Command, f.Then}
	for _, match := range commandInText.FindAllStringSubmatch(f.Text, -1) {
		commands = append(commands, match[1])
	}
	return slices.DeleteFunc(commands, func(command string) bool { return command == "" })
}

// isMeantFor reports whether a finding says to run one of its commands on the machine.
func isMeantFor(machine, command string, f client.Finding) bool {
	if command == f.Command {
		return strings.Contains(f.Text, "run this on "+machine)
	}
	return strings.Contains(f.Text, "`"+command+"` on "+machine)
}

// runAdvice runs a command as it was printed. It may fail only if the status no longer suggests it.
func (p *productionFleet) runAdvice(a advice) {
	out, err := a.machine.try(harness.Context(p.T), a.command)
	p.logf("advice: %s# %s\n%s", a.machine.host, a.command, out)
	if err == nil || hasFoundFault(a.command, err) {
		return
	}
	if view := p.fetchView(p.T.Context()); view.err != nil || slices.Contains(p.adviceIn(view), a) {
		p.T.Errorf("the advice %q does not work on %s: %v", a.command, a.machine.host, errors.Join(err, view.err))
	}
}

// hasFoundFault reports whether err is the exit code with which a command reports the fault that it looked for.
func hasFoundFault(command string, err error) bool {
	exit, hasExited := errors.AsType[*exec.ExitError](err)
	switch {
	case !hasExited:
		return false
	case strings.HasPrefix(command, "rollcall status"):
		return exit.ExitCode() == 5
	default:
		return strings.HasSuffix(command, " --check") && exit.ExitCode() == 1
	}
}

// awaitMostlySucceeds reports whether most calls since start succeed. If the first few do not, it waits for more, because
// a site that fails now and then may just have had a bad moment.
func (c *outsideCaller) awaitMostlySucceeds(start time.Time) bool {
	for ; ; time.Sleep(200 * time.Millisecond) {
		if tally := c.tallySince(start); tally.succeeded >= callsAfterAdvice && tally.mostlySucceeds() {
			return true
		}
		if time.Since(start) > harness.Timeout {
			return false
		}
	}
}
