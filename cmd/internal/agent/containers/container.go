package containers

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// container is what GET /containers/ID/json says, as far as it matters here. Names are read in any case: Docker writes Id and HostIp.
type container struct {
	ID    string `json:"ID"`
	Name  string `json:"Name"` // begins with a slash
	State struct {
		Status    string `json:"Status"`
		Pid       int    `json:"Pid"` // 0 unless it runs
		Paused    bool   `json:"Paused"`
		StartedAt string `json:"StartedAt"`
		Health    struct {
			Status string `json:"Status"`
		} `json:"Health"` // of the image's own check; "" or "none" if it has none
	} `json:"State"`
	Config struct {
		Labels       map[string]string   `json:"Labels"`
		ExposedPorts map[string]struct{} `json:"ExposedPorts"` // by "8080/tcp"
		StopSignal   string              `json:"StopSignal"`   // "SIGQUIT", "QUIT" or "3"; "" for SIGTERM
		StopTimeout  int                 `json:"StopTimeout"`  // seconds
	} `json:"Config"`
	HostConfig struct {
		NetworkMode string `json:"NetworkMode"`
	} `json:"HostConfig"`
	NetworkSettings struct {
		Ports    map[string][]binding `json:"Ports"` // by "8080/tcp"; none for a port that is not published
		Networks map[string]network   `json:"Networks"`
	} `json:"NetworkSettings"`
}

// binding is an address of the machine at which a port is published.
type binding struct {
	HostIP   string `json:"HostIP"`
	HostPort string `json:"HostPort"`
}

// network is what a container has in one.
type network struct {
	IPAddress         string `json:"IPAddress"`
	GlobalIPv6Address string `json:"GlobalIPv6Address"`
	Gateway           string `json:"Gateway"`
}

func (c *container) name() string { return strings.TrimPrefix(c.Name, "/") }

// instance changes with each start of c.
func (c *container) instance() string { return c.ID + " " + c.State.StartedAt }

// counts reports whether c runs and has labels to be read.
func (c *container) counts() bool { return c.State.Pid != 0 && asks(c.Config.Labels) }

// checked reports whether c has a health check that the engine runs.
func (c *container) checked() bool {
	return c.State.Health.Status != "" && c.State.Health.Status != "none"
}

// unready returns why c is to have no requests; "" if nothing speaks against them. What the image's own check says counts
// where no label names another one.
func (c *container) unready(health string) string {
	switch {
	case c.State.Paused:
		return "it is paused"
	case c.State.Status == "stopping": // Podman's
		return "it stops"
	case health != HealthImage || c.State.Health.Status == "healthy":
		return ""
	case c.State.Health.Status == "starting":
		return "the health check of its image has not passed yet"
	default:
		return "the health check of its image fails"
	}
}

// ending are the signals that end a program, or have it end: not SIGHUP, with which most read their configuration again,
// nor SIGQUIT, of which a JVM prints its threads.
var ending = []string{"TERM", "INT", "KILL"}

// stops reports whether a signal is to end c: that of docker stop is what the image says, such as SIGQUIT for nginx and
// SIGWINCH for Apache.
func (c *container) stops(signal int) bool {
	return signal != 0 && slices.ContainsFunc(append([]string{c.Config.StopSignal}, ending...), func(name string) bool { return number(name) == signal })
}

// number reads a signal as engines write it; 0 if it is none.
func number(signal string) int {
	if n, err := strconv.Atoi(signal); err == nil {
		return n
	}
	name := strings.TrimPrefix(strings.ToUpper(signal), "SIG")
	if above, ok := strings.CutPrefix(name, "RTMIN+"); ok { // systemd in a container wants RTMIN+3
		const first = 34 // as libc counts, and Docker
		n, _ := strconv.Atoi(above)
		return first + n
	}
	return int(unix.SignalNum("SIG" + name))
}

// survives is how long after its time to stop a container that still runs is taken for one that was not to stop: whoever
// types docker stop may give it more time than its configuration does.
const survives = time.Minute

// grace is how long after a signal c counts as stopping.
func (c *container) grace() time.Duration { return c.ends() + survives }

// ends is how long c has to end by itself after a signal.
func (c *container) ends() time.Duration {
	const usual = 10 // seconds
	return time.Duration(cmp.Or(c.Config.StopTimeout, usual)) * time.Second
}
