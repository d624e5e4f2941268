// Package containers follows the containers of this machine, and makes endpoints of those whose labels ask for it. It
// asks Docker's API, which Podman has, too, over its socket.
//
// Whoever may use that socket is root on the machine. So there are three requests, all of which only read: GET /events,
// /containers/json and /containers/ID/json. Of the answers it keeps names, labels, state, addresses and ports.
//
// Events say that there is something to look at; what is true is read again each time. Events that come late, twice or in
// another order do no harm then. Two things are known by no reading: that a container was told to stop, which only an
// event says, and that its process has ended, which the kernel says before the engine does.
//
// SIGTERM, SIGINT, SIGKILL and the image's STOPSIGNAL count as a stop, and other signals do not. A container that replaces
// another one of its name is an endpoint of its own; one that is renamed or changes its networks gets the new tag or address.
//
// The socket is DOCKER_HOST if that is a unix:// address, else the first of /var/run/docker.sock, /run/podman/podman.sock and
// $XDG_RUNTIME_DIR/podman/podman.sock.
package containers

import (
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Options say where the engine is, and which machine this is.
type Options struct {
	Socket  string     // of the engine, or AnySocket
	Address netip.Addr // of this machine, as others reach it
	Logger  *slog.Logger

	// Again has Follow read all containers again, for those of which no event has come yet: each channel that it receives is
	// closed once what it found was told. May be nil.
	Again <-chan chan<- struct{}
}

// Endpoint is what the labels of a running container ask for.
type Endpoint struct {
	Member    fleet.Member   // what it announces; no id, no times. Its Probe is how EDS servers check it
	Instance  string         // another one after each start of the container
	Container string         // its name
	Inner     netip.AddrPort // where this machine reaches the program itself; not valid where it does not
	Process   int            // its first one, by its number where the engine runs

	// Health is how the program is checked: a path, or one of the names below.
	Health string

	// Ready reports that nothing the engine says speaks against requests; otherwise Why says what does.
	Ready bool
	Why   string
}

// ID returns the id of the endpoint's container.
func (e Endpoint) ID() string {
	id, _, _ := strings.Cut(e.Instance, " ")
	return id
}

// Seen reports whether Process is that of the container here, too: an agent in a container may see others.
func (e Endpoint) Seen() bool { return belongs(e.Process, e.ID()) }

// The names of health checks.
const (
	HealthTCP   = "tcp"
	HealthGRPC  = "grpc"
	HealthNone  = "none"
	HealthImage = "image" // the engine runs the image's own check, and Ready has the result
)

// Refusal is a service of a container whose labels ask for something that cannot be done.
type Refusal struct {
	Container, Service, Reason string

	Unread bool // the engine says nothing of Container, which is the beginning of an id then: it may be in service
}

// List returns what is there now.
func List(ctx context.Context, o Options) ([]Endpoint, []Refusal, error) {
	f := newFollower(o)
	running, err := f.all(ctx)
	if err != nil {
		return nil, nil, err
	}
	var t table
	for _, c := range running {
		if c == nil || !c.counts() {
			continue
		}
		if process, err := openProcess(c.State.Pid, c.ID); err != nil {
			f.unseen(err)
		} else {
			_ = process.Close() // nothing was written
		}
	}
	t.replace(running, f.machine())
	now := t.view(time.Now())
	return now.served, now.refused, nil
}
