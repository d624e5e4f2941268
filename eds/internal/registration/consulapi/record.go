package consulapi

import (
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// The statuses of a check, from best to worst.
const (
	passing  = "passing"
	warning  = "warning"
	critical = "critical"
)

var statuses = []string{passing, warning, critical}

// record is the Consul-specific state of a service. It is stored as JSON in regstore.Lease.Note, so that it is saved
// and replicated with the registration. Each Consul request edits the record, and the endpoint's metadata (toMember)
// and its lease are then derived from it again.
type record struct {
	Service     service `json:"Service"`
	Checks      []check `json:"Checks,omitempty"`
	Maintenance *string `json:"Maintenance,omitempty"` // The reason for maintenance mode, or nil if it is off.
}

// service is a service as it was registered, in the format of Consul's responses.
type service struct {
	ID                string                   `json:"ID"`
	Service           string                   `json:"Service"`
	Tags              []string                 `json:"Tags"`
	Meta              map[string]string        `json:"Meta"`
	Port              int                      `json:"Port"`
	Address           string                   `json:"Address"`
	TaggedAddresses   map[string]taggedAddress `json:"TaggedAddresses,omitempty"`
	Weights           weights                  `json:"Weights"`
	EnableTagOverride bool                     `json:"EnableTagOverride"`
	Locality          *locality                `json:"Locality,omitempty"`
}

type (
	weights struct {
		Passing int `json:"Passing"`
		Warning int `json:"Warning"`
	}
	locality struct {
		Region string `json:"Region"`
		Zone   string `json:"Zone"`
	}
	taggedAddress struct {
		Address string `json:"Address"`
		Port    int    `json:"Port"`
	}
)

// check is the stored form of a service's check.
type check struct {
	ID    string `json:"ID"`
	Name  string `json:"Name"`
	Type  string `json:"Type"`
	Notes string `json:"Notes,omitempty"`
	// For a TTL check, the status that the application last reported.
	Status string        `json:"Status"`
	Output string        `json:"Output,omitempty"` // The output that came with the last change of Status.
	TTL    time.Duration `json:"TTL,omitempty"`

	Path     string        `json:"Path,omitempty"`
	Port     uint16        `json:"Port,omitempty"`
	Interval time.Duration `json:"Interval,omitempty"`
	Timeout  time.Duration `json:"Timeout,omitempty"`

	DeregisterAfter time.Duration `json:"Reap,omitempty"` // How long the service may be down before it is deregistered.
}

// isProbed reports whether the EDS servers run the check. Otherwise it is a TTL check, which the application updates.
func (c check) isProbed() bool { return c.TTL == 0 }

func recordOf(r regstore.Registration) (rec record, err error) {
	err = json.Unmarshal(r.Note, &rec)
	return rec, err
}

// status returns the worst status of the TTL checks, or critical in maintenance mode.
func (r *record) status() string {
	worst := 0
	for _, c := range r.Checks {
		if !c.isProbed() {
			worst = max(worst, slices.Index(statuses, c.Status))
		}
	}
	if r.Maintenance != nil {
		return critical
	}
	return statuses[worst]
}

// lease returns the lease for r, whose names are the service and check IDs on the given machine.
func (r *record) lease(machine netip.Addr) (l regstore.Lease, err error) {
	l.Names = []string{serviceLeaseName(machine, r.Service.ID)}
	for _, c := range r.Checks {
		l.Names = append(l.Names, checkLeaseName(machine, c.ID))
		l.TTL = max(l.TTL, c.TTL) // An update of any check shows that the application is alive.
	}
	if l.TTL == 0 {
		l.TTL = regstore.Unlimited
	}
	l.Note, err = json.Marshal(r)
	return l, err
}

// serviceLeaseName and checkLeaseName return the lease names for Consul IDs. IDs are scoped to the machine that
// registered them, because many applications build their ID from a name and port that are the same on every machine.
func serviceLeaseName(machine netip.Addr, id string) string {
	return machine.String() + " service " + id
}
func checkLeaseName(machine netip.Addr, id string) string { return machine.String() + " check " + id }

// toMember returns the metadata of the endpoint that r registers.
func (r *record) toMember(addr netip.AddrPort) (m fleet.Member, err error) {
	s := r.Service
	m = fleet.Member{
		Version: fleet.FormatVersion,
		Service: s.Service,
		Endpoint: fleet.Endpoint{
			Addr:   addr,
			Weight: uint32(min(s.Weights.Passing, fleet.MaxWeight)),
			Health: fleet.Healthy,
		},
	}
	switch r.status() {
	case warning:
		m.Endpoint.Weight = uint32(min(max(s.Weights.Warning, 1), fleet.MaxWeight))
	case critical:
		m.Endpoint.Health = fleet.Unhealthy
	}
	tags := tagsOf(s)
	canary, hasCanaryTag := tags["canary"]
	m.Endpoint.Canary, m.Endpoint.Locality = hasCanaryTag &&
		canary != "false", fleet.Locality{Region: tags["region"], Zone: tags["az"]}
	for _, reserved := range []string{"canary", "region", "az"} { // These are fields of an endpoint, not tags.
		delete(tags, reserved)
	}
	m.Endpoint.Tags = tags
	if s.Locality != nil {
		m.Endpoint.Locality = fleet.Locality{Region: s.Locality.Region, Zone: s.Locality.Zone}
	}
	m.Probe, err = r.probe(addr.Port())
	return m, err
}

// tagsOf converts a service's Consul metadata and tags to rollcall tags. A tag of the form key=value is split, and any
// other tag becomes a key with an empty value.
func tagsOf(s service) map[string]string {
	tags := make(map[string]string, len(s.Meta)+len(s.Tags))
	maps.Copy(tags, s.Meta)
	for _, tag := range s.Tags {
		key, value, pair := strings.Cut(tag, "=")
		if other, taken := tags[key]; !pair || key == "" || taken && other != value {
			key, value = tag, "" // Keep the tag whole, so that it can be found by its original text.
		}
		if key != "" {
			tags[key] = value
		}
	}
	return tags
}

// defaultTimeout is the timeout of an HTTP check. It is shorter than Consul's 10 seconds, because it takes three
// timeouts in a row to remove an endpoint here.
const defaultTimeout = 3 * time.Second

// probe returns the health check that EDS servers run on the endpoint. They support only one port and path.
func (r *record) probe(servicePort uint16) (p fleet.Probe, err error) {
	p.Kind = fleet.ProbeTCP
	found := false
	for _, c := range r.Checks {
		switch {
		case !c.isProbed(): // TTL checks need no probe.
		case found && (c.Port != p.Port || c.Path != "" && p.Path != "" && c.Path != p.Path):
			return p, invalid("Invalid check: %q asks for something else than the one before: "+
				"a service has one check over HTTP or TCP, and any number with a TTL", c.ID)
		case !found || c.Path != "":
			// Use the first probed check, but let an HTTP check replace a TCP check of the same port.
			p.Port, p.Interval, p.Timeout = c.Port, clampDuration(c.Interval,
				fleet.MinInterval), clampDuration(c.Timeout, 0)
			if c.Path != "" {
				p.Kind, p.Path = fleet.ProbeHTTP, c.Path
			}
			if p.Timeout == 0 && p.Kind == fleet.ProbeHTTP {
				p.Timeout = defaultTimeout
			}
			found = true
		}
	}
	if p.Port == servicePort {
		p.Port = 0 // Zero stands for the endpoint's own port.
	}
	return p, nil
}

func clampDuration(d, minimum time.Duration) time.Duration {
	return min(max(d, minimum), fleet.MaxCheck).Truncate(time.Millisecond)
}

// reapDelay returns how long the endpoint may be down before it is deregistered.
func (r *record) reapDelay() time.Duration {
	delay := maxReapDelay
	for _, c := range r.Checks {
		if c.DeregisterAfter > 0 {
			delay = min(delay, max(c.DeregisterAfter, minReapDelay))
		}
	}
	return delay
}
