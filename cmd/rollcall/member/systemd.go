package member

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/run"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// systemdFlags holds the flags that control when systemd is notified that the service has started.
type systemdFlags struct {
	ready   string
	timeout time.Duration
}

const (
	readyJoined  = "joined"
	readyServing = "serving"
)

func (s *systemdFlags) add(fs *pflag.FlagSet) {
	cli.ChoiceVar(fs, &s.ready, "ready", readyJoined,
		"when to notify systemd (Type=notify) of readiness: joined (the gossip pool) or serving (every Envoy "+
			"has the endpoint)", readyJoined, readyServing)
	fs.DurationVar(&s.timeout, "ready-timeout", run.DefaultReadyTimeout,
		"notify systemd of readiness after this long regardless; the unit's status shows what is still "+
			"missing")
}

// open connects to the service manager that started this process. The caller must close the result.
func (s *systemdFlags) open() run.Manager {
	return run.Manager{Manager: systemd.Open(), IsInUnit: systemd.IsInUnit(), Serving: s.ready == readyServing, Timeout: s.timeout}
}
