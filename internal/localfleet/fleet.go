package localfleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"
)

// stopTimeout limits how long one process may take to stop.
const stopTimeout = 10 * time.Second

// Options configures a Fleet.
type Options struct {
	Binary      string    // Path of the rollcall binary.
	Envoy       string    // Path of the Envoy binary. If empty, rollcall searches for it.
	EnvoyRunner string    // Path of the rollcall binary that starts Envoys. Defaults to Binary.
	Dir         string    // Directory for logs and the EDS servers' data. The caller removes it.
	Addresses   Addresses // Addresses of the first EDS server and the first Envoy.
	Service     string    // Name of the upstreams' service. Defaults to "myservice".
	Pool        string    // Name of the gossip pool. If empty, rollcall's default is used.
}

// Fleet starts rollcall and Envoy processes and keeps track of them. It is safe for concurrent use. A caller that
// starts any process must call Stop or Kill when it is done.
type Fleet struct {
	Options
	API    *API    // Client for the EDS server at Addresses.
	Admin  *Admin  // Client for the admin interface of the Envoy at Addresses.
	Client *Client // Sends requests through that Envoy, each on a new connection.

	mu         sync.Mutex
	startCount int
	upstreams  []*Process
	envoys     []*Process
	servers    []*Process
}

// NewFleet returns an empty Fleet. It does not start any process.
func NewFleet(o Options) *Fleet {
	if o.Service == "" {
		o.Service = "myservice"
	}
	return &Fleet{
		Options: o,
		API:     NewAPI(o.Addresses.HTTP),
		Admin:   NewAdmin(o.Addresses.Admin),
		Client:  NewClient(o.Addresses.Listener, false),
	}
}

// Upstream is a running process that serves an endpoint, usually `rollcall upstream`.
type Upstream struct {
	*Process
	Port int
	ID   string // The UUID that it sends in every response.
}

// StartEDS starts an EDS server at the fleet's addresses and does not wait for it. A restarted server reuses the data
// directory of the previous one.
func (f *Fleet) StartEDS(args ...string) (*Process, error) {
	return f.StartEDSAt(f.Addresses, args...)
}

// StartEDSAt is like StartEDS, but uses the given addresses. Each HTTP port has its own data directory.
func (f *Fleet) StartEDSAt(a Addresses, args ...string) (*Process, error) {
	_, port, _ := net.SplitHostPort(a.HTTP)
	flags := []string{"eds", "--http", a.HTTP, "--xds", a.XDS, "--gossip", a.Gossip,
		"--data-dir", filepath.Join(f.Dir, "eds-"+port)}
	return f.start(&f.servers, "eds-"+port, slices.Concat(flags, f.poolFlags(), args))
}

// EDS starts an EDS server and waits until it is ready.
func (f *Fleet) EDS(ctx context.Context, args ...string) (*Process, error) {
	p, err := f.StartEDS(args...)
	if err != nil {
		return nil, err
	}
	return p, p.Await(ctx, f.API.Ready)
}

// StartUpstream starts an upstream on port and does not wait for it. Unless args specify otherwise, the upstream joins
// the fleet's EDS server and registers for the fleet's service.
func (f *Fleet) StartUpstream(port int, args ...string) (*Process, error) {
	flags := []string{"upstream", "-p", strconv.Itoa(port), "--service", f.Service}
	if !slices.Contains(args, "--join") { // A second --join would add a seed, not replace the first.
		flags = append(flags, "--join", f.Addresses.Gossip)
	}
	return f.StartMember("upstream-"+strconv.Itoa(port), flags, args)
}

// StartMember starts a rollcall command that serves an endpoint, and does not wait for it. The flag that selects the
// fleet's pool goes between command and args.
func (f *Fleet) StartMember(name string, command, args []string) (*Process, error) {
	return f.start(&f.upstreams, name, slices.Concat(command, f.poolFlags(), args))
}

func (f *Fleet) poolFlags() []string {
	if f.Pool == "" {
		return nil
	}
	return []string{"--fleet", f.Pool}
}

// Upstream starts an upstream on port and waits until it answers.
func (f *Fleet) Upstream(ctx context.Context, port int, args ...string) (*Upstream, error) {
	p, err := f.StartUpstream(port, args...)
	if err != nil {
		return nil, err
	}
	return AwaitUpstream(ctx, p, port)
}

// AwaitUpstream waits until p answers on port, and returns it as an Upstream.
func AwaitUpstream(ctx context.Context, p *Process, port int) (*Upstream, error) {
	u := &Upstream{Process: p, Port: port}
	direct := NewClient(LoopbackAddr(port), false)
	return u, p.Await(ctx, func(ctx context.Context) error {
		a := direct.Get(ctx)
		u.ID = a.ID()
		return a.Failure()
	})
}

// StartEnvoy starts an Envoy that uses the xDS transport api, and does not wait for it.
func (f *Fleet) StartEnvoy(api string, args ...string) (*Process, error) {
	eds := f.Addresses.XDS
	if api == "rest" {
		eds = f.Addresses.HTTP
	}
	flags := []string{
		"--api", api, "--eds", eds, "--service", f.Service, "--listen",
		f.Addresses.Listener, "--admin", f.Addresses.Admin,
	}
	return f.StartEnvoyWithFlags("envoy-"+api, append(flags, args...))
}

// StartDynamicEnvoy starts an Envoy that gets its clusters, routes and listener from the EDS server, and does not wait
// for it.
func (f *Fleet) StartDynamicEnvoy(api string, args ...string) (*Process, error) {
	return f.StartEnvoyWithFlags("envoy-dynamic", append([]string{
		"--dynamic", "--api", api, "--eds", f.Addresses.XDS, "--listen",
		f.Addresses.Listener, "--admin", f.Addresses.Admin,
	}, args...))
}

// StartEnvoyWithFlags starts `rollcall envoy run` with args, and does not wait for it.
func (f *Fleet) StartEnvoyWithFlags(name string, args []string) (*Process, error) {
	flags := []string{"envoy", "run", "--log-level", "warning"}
	if f.Options.Envoy != "" {
		flags = append(flags, "--envoy", f.Options.Envoy)
	}
	return f.startWith(cmp.Or(f.EnvoyRunner, f.Binary), &f.envoys, name, append(flags, args...))
}

// Envoy starts an Envoy and waits until it is ready.
func (f *Fleet) Envoy(ctx context.Context, api string, args ...string) (*Process, error) {
	p, err := f.StartEnvoy(api, args...)
	if err != nil {
		return nil, err
	}
	return p, p.Await(ctx, f.Admin.Ready)
}

func (f *Fleet) start(list *[]*Process, name string, args []string) (*Process, error) {
	return f.startWith(f.Binary, list, name, args)
}

func (f *Fleet) startWith(binary string, list *[]*Process, name string, args []string) (*Process, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.startCount++
	p, err := Start(Command{
		Name: name,
		Path: binary,
		Args: args,
		// TMPDIR ensures that a killed process's temporary files are removed along with f.Dir. ROLLCALL_JOINED makes
		// the process ignore any real fleet that this machine has joined. Site checks would send the made-up host
		// names to real DNS.
		Env:     []string{"TMPDIR=" + f.Dir, "ROLLCALL_JOINED=none", "ROLLCALL_NO_SITE_CHECKS=true"},
		LogFile: filepath.Join(f.Dir, fmt.Sprintf("%02d-%s.log", f.startCount, name)),
	})
	if err != nil {
		return nil, err
	}
	*list = append(*list, p)
	return p, nil
}

// Processes returns every process started so far, including those that have exited.
func (f *Fleet) Processes() []*Process {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []*Process
	for _, list := range [][]*Process{f.servers, f.envoys, f.upstreams} {
		all = append(all, list...)
	}
	return all
}

// Stop stops the upstreams, then the Envoys, then the EDS servers. Each process gets SIGTERM and has stopTimeout to
// exit. Processes that have already exited are skipped.
func (f *Fleet) Stop() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return errors.Join(stopAll(f.upstreams), stopAll(f.envoys), stopAll(f.servers))
}

// Kill kills every process with SIGKILL.
func (f *Fleet) Kill() {
	for _, p := range f.Processes() {
		p.Kill()
	}
	f.Client.Close()
}

func stopAll(list []*Process) error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	errs := make([]error, len(list))
	var wg sync.WaitGroup
	for i, p := range list {
		select {
		case <-p.done:
			continue
		default:
		}
		wg.Go(func() { errs[i] = p.Stop(ctx) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
