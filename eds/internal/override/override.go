package override

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Mode is the relation of a manual list to the self-registered endpoints.
type Mode string

// The modes of a service. Auto means that there is no manual list.
const (
	Auto  Mode = "auto"  // the self-registered endpoints only
	Merge Mode = "merge" // the manual endpoints in addition to the self-registered ones
	Pin   Mode = "pin"   // the manual endpoints only
)

// State is an operator's rule for serving one host.
type State string

// The states of an override for a host. With the empty state, gossip and probes determine it.
const (
	Drain   State = "drain"   // no new requests, those in flight finish
	Exclude State = "exclude" // never served
	Force   State = "force"   // always served, even if gossip and probes are against it
)

// The limits of an override.
const (
	MaxEndpoints = 10_000               // endpoints in a list
	MaxTargets   = 100                  // services that share a route
	MaxReason    = 1000                 // bytes
	MaxFor       = 366 * 24 * time.Hour // from Since to Until, or For
)

// Key is the target of an override: an endpoint of a service, its manual list, its settings, its
// split, endpoints of all services (see Selection), or a route.
type Key struct {
	Service  string `json:"Service"`         // "" for a route and a Selection
	Endpoint string `json:"Host,omitempty"`  // a member's uuid or an ip:port, both canonical; Settings; Split; a Selection; "" for the list
	Route    string `json:"Route,omitempty"` // HOST[/PREFIX] as fleet.Route writes it; "" for all others
}

// Compare orders keys by service, then host. Routes come first.
func (k Key) Compare(other Key) int {
	return cmp.Or(strings.Compare(k.Service, other.Service), strings.Compare(k.Endpoint, other.Endpoint), strings.Compare(k.Route, other.Route))
}

// text is different for each key. No service has an empty name.
func (k Key) text() string {
	if k.Route != "" {
		return "\x00" + k.Endpoint + "\x00" + k.Route
	}
	return k.Service + "\x00" + k.Endpoint
}

// ID returns the id of the override in URLs: 16 hexadecimal digits, the same on every server.
func (k Key) ID() string {
	sum := sha256.Sum256([]byte(k.text()))
	return replica.FormatID(binary.BigEndian.Uint64(sum[:]))
}

// Name describes k for people.
func (k Key) Name() string {
	switch k.Kind() {
	case OfRoute, OfClaim:
		return "route " + k.Route
	case OfSelection:
		return "endpoints with " + k.Selection().String()
	case OfList:
		return fmt.Sprintf("list of service %q", k.Service)
	case OfEndpoint:
		return fmt.Sprintf("host %s of service %q", k.Endpoint, k.Service)
	default:
		return fmt.Sprintf("%s of service %q", k.Endpoint, k.Service)
	}
}

// Attr names k in logs.
func (k Key) Attr() slog.Attr {
	switch k.Kind() {
	case OfRoute, OfClaim:
		return slog.String("route", k.Route)
	case OfSelection:
		return slog.String("endpoints", k.Selection().String())
	case OfList:
		return slog.String("service", k.Service)
	default:
		return slog.GroupAttrs("", slog.String("service", k.Service), slog.String("endpoint", k.Endpoint))
	}
}

// Later reports whether EDS servers before routes, settings, splits and selections refuse k, and
// with it the whole message that has it.
func (k Key) Later() bool { return k.Kind() != OfEndpoint && k.Kind() != OfList }

// Override is an operator's override. Its Kind says which fields it has. Do not modify
// Endpoints, Tags, To or Split once it is in a Store.
type Override struct {
	Key
	ID      string        `json:"-"`                 // Key.ID; filled in by the Store
	Stamp   replica.Stamp `json:"Stamp,omitzero"`    // filled in by the Store
	Revoked bool          `json:"Revoked,omitempty"` // a tombstone: the override was revoked

	// For a manual list.
	Mode      Mode       `json:"Mode,omitempty"` // Merge or Pin
	Endpoints []Endpoint `json:"Hosts"`          // sorted by address; may be empty with Pin

	// For an endpoint; at least one is set.
	State  State             `json:"State,omitempty"`
	Weight uint32            `json:"Weight,omitempty"` // 0: not set
	Tags   map[string]string `json:"Tags,omitempty"`   // by the API's names: az, region, canary and further ones

	ServiceSettings // for the settings of a service; at least one is set

	To []Target `json:"To,omitempty"` // for a route, sorted by service

	Split   *split.Split `json:"Split,omitempty"`   // for the split of a service
	Step    int          `json:"-"`                 // of its ramp, at this server
	Control *Control     `json:"Control,omitempty"` // for Course and Back

	Owner  string    `json:"Owner,omitempty"` // who has declared it; stays when another actor changes or revokes it
	Actor  string    `json:"Actor,omitempty"`
	Reason string    `json:"Reason,omitempty"`
	Exact  string    `json:"Exact,omitempty"` // of Reason, on the wire and on disk alone; see portable
	Since  time.Time `json:"Since"`           // when it was made, UTC; filled in by the Store when zero
	Until  time.Time `json:"Until,omitzero"`  // when it ends, by the wall clock; zero: no end

	// For is the duration, if one was given. Each server measures it with its monotonic clock
	// from when it received the override. Servers that do not know For use Until.
	For  time.Duration `json:"For,omitempty"`
	Left time.Duration `json:"Left,omitempty"` // what was left of For when a message was sent; negative: over

	// Age is for how long the override was in force when a message was sent, for ramps.
	Age time.Duration `json:"Age,omitempty"`

	end   time.Time // end of For by the monotonic clock; see begin
	began time.Time // when a ramp was made, by the monotonic clock
}

// Endpoint is an endpoint in a manual list.
type Endpoint struct {
	fleet.Endpoint
	Probe bool `json:"Probe,omitempty"` // probed like a member; otherwise always served
}

// Target is a service that has a share of the requests of a route.
type Target struct {
	Service string `json:"Service"`
	Weight  uint32 `json:"Weight"` // 1 to fleet.MaxWeight
}

// Shares returns the weights of services; nil for none.
func Shares(to []Target) map[string]uint32 {
	if len(to) == 0 {
		return nil
	}
	weights := make(map[string]uint32, len(to))
	for _, t := range to {
		weights[t.Service] = t.Weight
	}
	return weights
}

// Declared reports whether o is as its owner has declared it: no other actor has changed it since.
func (o Override) Declared() bool { return o.Owner != "" && o.Owner == o.Actor && !o.Revoked }

// Tag returns the strong ETag of o.
func (o Override) Tag() string { return o.Stamp.String() }

// Sets reports whether o changes how an endpoint or a service is served.
func (o Override) Sets() bool {
	has := o.fields()
	return has.host || has.settings || has.split
}

// InForce reports whether o applies at now.
func (o Override) InForce(now time.Time) bool {
	end := o.Until
	if !o.end.IsZero() {
		end = o.end
	}
	return !o.Revoked && (end.IsZero() || now.Before(end))
}

// The errors of a Store that callers distinguish.
var (
	ErrExists   = errors.New("a manual list already exists")
	ErrNotFound = errors.New("no override exists")
	ErrStale    = errors.New("the override was changed by another request")
	ErrFull     = errors.New("too many overrides")
	ErrTooLong  = errors.New("the override is too large")
)
