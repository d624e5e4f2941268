package status

import (
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/crashloop"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

func isInCrashLoop(e *registry.Endpoint) bool {
	return e.Crashes != nil && !e.Crashes.Final && e.Crashes.Restarts >= crashloop.Restarts
}

// checkCrashLoops reports the applications that "rollcall run" keeps restarting, even while they are briefly healthy.
// If no other endpoint of their service is down, they are the cause of that service's other findings.
func (s *statusBuilder) checkCrashLoops(in Input) {
	causeByService := make(map[string]string)
	for _, svc := range in.Snapshot.Services {
		for _, e := range svc.Endpoints {
			if !isInCrashLoop(e) || isExcludedByOperator(svc, e) {
				continue
			}
			served, _ := svc.Count()
			s.addProblem(finding.KindCrashLoop, client.Finding{
				Service: svc.Name,
				Name:    e.Addr.String(),
				Since:   e.Crashes.Since,
				Symptom: fmt.Sprintf("%s: %s is in a crash loop: %s", svc.Name, e.Addr, registry.DescribeCrashes(e.Crashes)),
				Advice:  fmt.Sprintf("%d of %s in service", served, plural.Count(in.Losses.Total(svc, in.Now), "endpoint")),
				Command: whyCommand(svc.Name, e.Addr),
			})
			if causeByService[svc.Name] == "" {
				causeByService[svc.Name] = findingKey(string(finding.KindCrashLoop), svc.Name, e.Addr.String())
			}
		}
	}
	for service, cause := range causeByService {
		down := s.causes.downByService[service]
		hasOtherCause := slices.ContainsFunc(down, func(d downEndpoint) bool { return !isInCrashLoop(d.Endpoint) })
		if len(down) > 0 && !hasOtherCause {
			s.attribute(cause, func(f *client.Finding) bool { return f.Service == service && isAboutLostEndpoints(f) })
		}
	}
}

// checkContainerCrashLoops is like checkCrashLoops, for the containers that their engine keeps restarting. Such a
// container can be the cause of an empty service without being one of its endpoints, because it may never be registered.
func (s *statusBuilder) checkContainerCrashLoops(in Input) {
	namesByService := make(map[string][]string)
	for _, a := range in.Agents {
		for _, loop := range a.CrashLoops {
			name := a.Name + "/" + loop.Container
			f := dismissible(finding.KindCrashLoop, client.Finding{
				Service: loop.Service,
				Name:    name,
				Since:   loop.Since,
				Symptom: fmt.Sprintf("%s: container %s on machine %s is in a crash loop: %s, and has been restarted %s in a row",
					loop.Service, loop.Container, a.Name, describeLastCrash(loop), plural.Count(loop.Restarts, "time")),
				Advice: containerLogHint(a.Name, loop.Container),
			})
			// The command would fail for a service whose only container has never been registered.
			if _, known := in.Snapshot.Find(loop.Service); known {
				f.Command = "rollcall history " + shellQuote(loop.Service)
			}
			s.addProblem(finding.KindCrashLoop, f)
			namesByService[loop.Service] = append(namesByService[loop.Service], name)
		}
	}
	for service, names := range namesByService {
		hasOtherCause := slices.ContainsFunc(s.causes.downByService[service], func(d downEndpoint) bool {
			return !slices.Contains(names, d.Tags[agentproto.TagMachine]+"/"+d.Tags[agentproto.TagContainer])
		})
		if !hasOtherCause {
			cause := findingKey(string(finding.KindCrashLoop), service, names[0])
			s.attribute(cause, func(f *client.Finding) bool { return f.Service == service && isAboutLostEndpoints(f) })
		}
	}
}

func describeLastCrash(loop agentproto.CrashLoop) string {
	const killedExitCode = 137
	switch {
	case loop.OutOfMemory:
		return fmt.Sprintf("it ran out of memory and exited with code %d", loop.ExitCode)
	case loop.ExitCode == killedExitCode: // Podman has no event for a lack of memory.
		return fmt.Sprintf("it exited with code %d (SIGKILL, possibly for lack of memory)", loop.ExitCode)
	default:
		return fmt.Sprintf("it exited with code %d", loop.ExitCode)
	}
}

// isAboutLostEndpoints reports whether f is a consequence of endpoints of its service being down.
func isAboutLostEndpoints(f *client.Finding) bool {
	switch finding.Kind(f.Kind) {
	case finding.KindEmpty, finding.KindUnused, finding.KindPartialLoss, finding.KindEndpointLost, finding.KindVersionDown:
		return true
	default:
		return false
	}
}

// attribute makes the finding with the given key the cause of the problems and notes that match.
func (s *statusBuilder) attribute(cause string, matches func(*client.Finding) bool) {
	for _, list := range [][]client.Finding{s.Problems, s.Notes} {
		for i := range list {
			if matches(&list[i]) {
				list[i].Because = cause
			}
		}
	}
}
