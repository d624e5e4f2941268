package eds

import (
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide/admit"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/consul"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/events"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/notify"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/agentserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/lifecycle"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// Options configure an EDS server. A zero value means the default that DefaultOptions
// shows; a negative Guard, Rate or DiscoveryRate means none.
type Options struct {
	HTTP      netip.AddrPort // API, console, REST discovery
	XDS       netip.AddrPort // gRPC discovery
	Gossip    netip.AddrPort
	Advertise netip.AddrPort // gossip address that other members use; zero: Gossip
	Seeds     []string       // gossip addresses of members to join, HOST:PORT
	Fleet     string         // name of the pool
	Keys      [][]byte       // gossip keys; the first one encrypts. None, and no KeyFile: gossip is not encrypted
	KeyFile   string         // file of Keys, read without them; followed, and written when keys are rotated
	Profile   gossip.Profile
	Trust     Trust
	DataDir   string // folder of the database, made if it is missing
	Recover   bool   // move a damaged database aside and start with a new one
	Access    Access
	Machines  Machines
	Debug     netip.AddrPort // loopback address of profiles and channelz; zero: none
	DNS       DNS

	ProbeInterval time.Duration // between two probes of an endpoint: 100 ms to 1 minute
	Guard         float64       // share of a service that may stop answering at once, up to 1; negative: no guard
	GuardHold     time.Duration // the longest that the guard keeps endpoints in service

	// Forget is for how long a service whose last member has left or died is known: its
	// callers receive 503 until then. At least 1 s.
	Forget time.Duration

	// Subsets are sets of tags by which requests may choose among the endpoints of a service
	// (Envoy's lb_subset_config); at most 16.
	Subsets [][]string

	// LeanEndpoints sends endpoints without metadata, but for the tags in Subsets, to Envoys that do not say what they use of it.
	LeanEndpoints bool

	// Aperture is how many endpoints of a larger service each Envoy and gRPC program has, at least 3; 0 for all. An
	// operator may set another one for a service.
	Aperture int

	// Near is which endpoints a client prefers, by the locality of its node: "zone" for those of its
	// zone and then of its region, "region", or "off".
	Near string

	// BelieveEnvoys takes an endpoint out of service when the requests of all Envoys to it fail, although its
	// health check passes.
	BelieveEnvoys bool

	// MaxFailed is the share of a service's requests from which operators are told that they fail, of at least 50 within 10 s;
	// 0 stands for 0.1, a negative one for none.
	MaxFailed float64

	Consul     bool           // answer Consul's API at the HTTP port: to programs that find services there, or register
	ConsulHTTP netip.AddrPort // Consul's own port, which turns Consul on; zero: none

	ShutdownTimeout time.Duration // for all of a stop

	// Traces is the URL of an OpenTelemetry collector (OTLP over HTTP, without /v1/traces) that
	// receives a trace of each change; "": none.
	Traces string

	// Collector says how Traces are sent. Its URL, if it has one, is used as it is, in place of Traces.
	Collector Collector

	Version string // of the program, for operators

	Notifications string // YAML file of where problems that last are reported, docs/notify.md; "": nowhere

	Notify bool // tell the service manager of this process how far the server is: sd_notify(3)

	Logger *slog.Logger
}

// TLSFiles are the PEM files of one port. They are read again when they change.
type TLSFiles = certs.Files

// Access configures who may use the ports of an EDS server, and how much each client may ask for.
type Access struct {
	HTTP, XDS TLSFiles

	Tokens             string   // file of bearer tokens; "": none
	Viewers, Operators []string // client certificates at the HTTP port, by SPIFFE id or common name
	Registrars         []string // client certificates that may register endpoints, and do nothing else
	Hosts              []string // further values of the Host header that the HTTP port answers; "*": any
	Policy             string   // file that names the services each Envoy may read; "": each may read all

	Rate          int // HTTP requests per second and address, without discovery; negative: no limit
	DiscoveryRate int // discovery requests over REST per second and address; negative: no limit
	Connections   int // of one address at each port

	Clients      int   // streams and polling clients together
	Streams      int   // of one connection
	Names        int   // of services in one subscription
	NameBytes    int   // of these names
	RequestBytes int64 // of all requests being read
	CutExpired   bool  // end streams of clients whose certificate has expired

	Overrides int // overrides in force
	Readers   int // of events
	Blocking  int // queries of Consul's API that wait for a change
	Held      int // requests that registered programs keep open
}

// Trust configures which members an EDS server believes, and the limits of what they announce.
type Trust struct {
	AllowAddresses []netip.Prefix      // networks in which endpoints registered by another machine are allowed
	AgentEndpoints int                 // that the agent of one machine may bring; default 1000
	ServiceKeys    string              // file of the keys of services; "": any member may serve any service
	RoutePolicy    string              // file that names the hosts that services may claim; "": those without a key may claim none, except on loopback
	EDSKey         ed25519.PrivateKey  // nil: EDS servers need no proof
	EDSPublic      []ed25519.PublicKey // further keys of EDS servers, while one replaces another
	Bounds         gossip.Bounds       // of the pool
	Reserved       []string            // names of static clusters of Envoys, which no service may have
	MaxServices    int                 // that members may bring
	MaxEndpoints   int                 // of one service
}

// edsKeys returns all keys with which an EDS server may prove its role.
func (t Trust) edsKeys() []ed25519.PublicKey {
	if t.EDSKey == nil {
		return t.EDSPublic
	}
	return append([]ed25519.PublicKey{t.EDSKey.Public().(ed25519.PublicKey)}, t.EDSPublic...)
}

// DefaultOptions returns the options with every default filled in.
func DefaultOptions() Options { return Options{}.withDefaults() }

func (o Options) withDefaults() Options {
	o.HTTP = or(o.HTTP, "127.0.0.1:8080")
	o.XDS = or(o.XDS, "127.0.0.1:18000")
	o.Gossip = or(o.Gossip, "127.0.0.1:7946")
	o.Fleet = cmp.Or(o.Fleet, gossip.DefaultFleet)
	o.Trust.Bounds = o.Trust.Bounds.WithDefaults()
	o.Trust.MaxServices = cmp.Or(o.Trust.MaxServices, admit.DefaultMaxServices)
	o.Trust.MaxEndpoints = cmp.Or(o.Trust.MaxEndpoints, admit.DefaultMaxEndpoints)
	o.Trust.AgentEndpoints = cmp.Or(o.Trust.AgentEndpoints, agentserver.DefaultMost)
	o.Consul = o.Consul || o.ConsulHTTP.IsValid()
	o.ProbeInterval = cmp.Or(o.ProbeInterval, probe.DefaultInterval)
	o.Guard = cmp.Or(o.Guard, registry.DefaultGuard)
	o.GuardHold = cmp.Or(o.GuardHold, registry.DefaultGuardHold)
	o.MaxFailed = cmp.Or(o.MaxFailed, status.DefaultMaxFailed)
	o.Forget = cmp.Or(o.Forget, gossip.DefaultForget)
	o.Near = cmp.Or(o.Near, string(zoneaware.Off))
	o.ShutdownTimeout = cmp.Or(o.ShutdownTimeout, 25*time.Second) // Kubernetes waits for 30 s
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Access, o.DNS = o.Access.withDefaults(), o.DNS.withDefaults()
	return o
}

func (a Access) withDefaults() Access {
	a.Rate = cmp.Or(a.Rate, middleware.DefaultRate)
	a.DiscoveryRate = cmp.Or(a.DiscoveryRate, middleware.DefaultDiscoveryRate)
	a.Connections = cmp.Or(a.Connections, middleware.DefaultMaxConnections)
	a.Clients = cmp.Or(a.Clients, xds.DefaultMaxClients)
	a.Streams = cmp.Or(a.Streams, xds.DefaultMaxStreams)
	a.Names = cmp.Or(a.Names, xds.DefaultMaxNames)
	a.NameBytes = cmp.Or(a.NameBytes, xds.DefaultMaxNameBytes)
	a.RequestBytes = cmp.Or(a.RequestBytes, xds.DefaultMaxRequestBytes)
	a.Overrides = cmp.Or(a.Overrides, override.DefaultMaxInForce)
	a.Readers = cmp.Or(a.Readers, events.DefaultMaxReaders)
	a.Blocking = cmp.Or(a.Blocking, consul.DefaultMaxBlocking)
	a.Held = cmp.Or(a.Held, lifecycle.DefaultMaxHeld)
	return a
}

// or returns def if addr is not set.
func or(addr netip.AddrPort, def string) netip.AddrPort {
	if addr.IsValid() {
		return addr
	}
	return netip.MustParseAddrPort(def)
}

// Check returns an error that names every invalid option.
func (o Options) Check() error {
	o = o.withDefaults()
	var errs []error
	if o.DataDir == "" {
		errs = append(errs, opterr.Errorf("%s is empty: name a folder", opterr.Name("DataDir")))
	}
	if o.Debug.IsValid() && !o.Debug.Addr().Unmap().IsLoopback() {
		errs = append(errs, opterr.Errorf("%s %s can be reached from other machines, and profiles hold secrets: give a loopback address", opterr.Name("Debug"), o.Debug))
	}
	if o.Guard > 1 {
		errs = append(errs, opterr.Errorf("%s is %v: want 0 to 1", opterr.Name("Guard"), o.Guard))
	}
	if o.MaxFailed > 1 {
		errs = append(errs, opterr.Errorf("%s is %v: want 0 to 1", opterr.Name("MaxFailed"), o.MaxFailed))
	}
	if o.ProbeInterval < 100*time.Millisecond || o.ProbeInterval > time.Minute {
		errs = append(errs, opterr.Errorf("%s is %s: want 100ms to 1m", opterr.Name("ProbeInterval"), o.ProbeInterval))
	}
	if o.Machines.Join && (o.Access.HTTP.Given() || o.Access.XDS.Given()) { // whose CA could sign what looks like a machine's certificate
		errs = append(errs, opterr.Errorf("%s has certificates of its own for all ports: leave out those of %s", opterr.Name("Machines"), opterr.Name("Access")))
	}
	if o.Forget < time.Second {
		errs = append(errs, opterr.Errorf("%s is %s: want 1s or more", opterr.Name("Forget"), o.Forget))
	}
	if o.Aperture != 0 && (o.Aperture < override.MinAperture || o.Aperture > override.MaxAperture) {
		errs = append(errs, opterr.Errorf("%s is %d: want %d to %d, or 0 for all endpoints", opterr.Name("Aperture"), o.Aperture, override.MinAperture, override.MaxAperture))
	}
	if slices.Contains(o.Trust.Reserved, "") {
		errs = append(errs, opterr.Errorf("%s has an empty name: want those of static clusters, such as collector", opterr.Name("Reserved")))
	}
	return errors.Join(append(errs, checkSubsets(o.Subsets), checkNear(o.Near), checkTraces(o), o.DNS.check())...)
}

// CheckFiles returns an error that says what of the files that o names Run would refuse, and which
// certificates have ended, of which Run only warns. It starts nothing, and does not look at the database.
func (o Options) CheckFiles() error {
	o = o.withDefaults()
	enter, err := o.Access.open(&reload.Follower{Strict: true}, nil)
	for _, c := range enter.shown() {
		if c.Kind(time.Now()) == status.Expired {
			err = errors.Join(err, fmt.Errorf("%s %s ended on %s, and clients cannot connect: put a new certificate into it", c.Flag, c.File, c.Until.UTC().Format(time.RFC3339)))
		}
	}
	err = errors.Join(err, admit.CheckFiles(o.Trust.ServiceKeys, o.Trust.RoutePolicy))
	if o.Notifications != "" {
		_, _, wrong := notify.Files(o.Notifications)
		err = errors.Join(err, wrong)
	}
	if err != nil {
		return Mistake{err}
	}
	return nil
}

// NamedFiles returns the files that the one of Notifications names, unless CheckFiles refuses it. The secrets are
// for the user of the EDS server alone.
func (o Options) NamedFiles() (secrets, others []string) {
	if o.Notifications != "" {
		secrets, others, _ = notify.Files(o.Notifications)
	}
	return secrets, others
}

func checkNear(scope string) error {
	if !slices.Contains(zoneaware.Scopes(), scope) {
		return opterr.Errorf("%s is %q: want %s", opterr.Name("Near"), scope, strings.Join(zoneaware.Scopes(), ", "))
	}
	return nil
}

// maxSubsets bounds what each Envoy has to sort endpoints by.
const maxSubsets = 16

func checkSubsets(sets [][]string) error {
	if len(sets) > maxSubsets {
		return opterr.Errorf("%s has %d sets of tags, at most %d are allowed", opterr.Name("Subsets"), len(sets), maxSubsets)
	}
	for _, set := range sets {
		if len(set) == 0 || slices.Contains(set, "") {
			return opterr.Errorf("%s has %q: want the names of tags", opterr.Name("Subsets"), set)
		}
		for _, tag := range set {
			if err := fleet.CheckText("tag name", tag); err != nil {
				return opterr.Errorf("%s: %w", opterr.Name("Subsets"), err)
			}
		}
	}
	return nil
}
