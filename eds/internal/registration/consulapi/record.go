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

// The statuses of a check, the worst last.
const (
	passing  = "passing"
	warning  = "warning"
	critical = "critical"
)

var statuses = []string{passing, warning, critical}

// record is what is kept of a service with its registration: what its program has registered, and has said of it since.
type record struct {
	Service     service `json:"Service"`
	Checks      []check `json:"Checks,omitempty"`
	Maintenance *string `json:"Maintenance,omitempty"` // why; nil: it is not in maintenance
}

// service is a service as its program has registered it, and is answered.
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

// check is a check of a service.
type check struct {
	ID     string        `json:"ID"`
	Name   string        `json:"Name"`
	Type   string        `json:"Type"`
	Notes  string        `json:"Notes,omitempty"`
	Status string        `json:"Status"`           // of one with a TTL: what its program has said last
	Output string        `json:"Output,omitempty"` // and why, when it changed
	TTL    time.Duration `json:"TTL,omitempty"`

	Path     string        `json:"Path,omitempty"`
	Port     uint16        `json:"Port,omitempty"`
	Interval time.Duration `json:"Interval,omitempty"`
	Timeout  time.Duration `json:"Timeout,omitempty"`

	Reap time.Duration `json:"Reap,omitempty"` // after so long out of service it is deregistered
}

// asks reports whether EDS servers do the check, not the program.
func (c check) asks() bool { return c.TTL == 0 }

func recordOf(r regstore.Registration) (rec record, err error) {
	err = json.Unmarshal(r.Note, &rec)
	return rec, err
}

// status is what its program says of a service: the worst of its checks.
func (r *record) status() string {
	worst := 0
	for _, c := range r.Checks {
		if !c.asks() {
			worst = max(worst, slices.Index(statuses, c.Status))
		}
	}
	if r.Maintenance != nil {
		return critical
	}
	return statuses[worst]
}

// lease returns how the program keeps its registration: by the ids that it has given at home.
func (r *record) lease(home netip.Addr) (l regstore.Lease, err error) {
	l.Names = []string{serviceName(home, r.Service.ID)}
	for _, c := range r.Checks {
		l.Names = append(l.Names, checkName(home, c.ID))
		l.TTL = max(l.TTL, c.TTL) // any of them shows that the program lives
	}
	if l.TTL == 0 {
		l.TTL = regstore.Unlimited
	}
	l.Note, err = json.Marshal(r)
	return l, err
}

// Names of registrations. An id counts for the IP address that has registered it: many programs call
// themselves by their name and port, which are the same on every machine.
func serviceName(home netip.Addr, id string) string { return home.String() + " service " + id }
func checkName(home netip.Addr, id string) string   { return home.String() + " check " + id }

// member returns what an endpoint announces that is registered by r.
func (r *record) member(addr netip.AddrPort) (m fleet.Member, err error) {
	s := r.Service
	m = fleet.Member{Version: fleet.FormatVersion, Service: s.Service, Endpoint: fleet.Endpoint{Addr: addr, Weight: uint32(min(s.Weights.Passing, fleet.MaxWeight)), Health: fleet.Healthy}}
	switch r.status() {
	case warning:
		m.Endpoint.Weight = uint32(min(max(s.Weights.Warning, 1), fleet.MaxWeight))
	case critical:
		m.Endpoint.Health = fleet.Unhealthy
	}
	tags := tagsOf(s)
	canary, marked := tags["canary"]
	m.Endpoint.Canary, m.Endpoint.Locality = marked && canary != "false", fleet.Locality{Region: tags["region"], Zone: tags["az"]}
	for _, own := range []string{"canary", "region", "az"} { // which an endpoint has apart from its tags
		delete(tags, own)
	}
	m.Endpoint.Tags = tags
	if s.Locality != nil {
		m.Endpoint.Locality = fleet.Locality{Region: s.Locality.Region, Zone: s.Locality.Zone}
	}
	m.Probe, err = r.probe(addr.Port())
	return m, err
}

// tagsOf returns Consul's tags and the meta data of a service as tags: key=value is one, and another text a key alone.
func tagsOf(s service) map[string]string {
	tags := make(map[string]string, len(s.Meta)+len(s.Tags))
	maps.Copy(tags, s.Meta)
	for _, tag := range s.Tags {
		key, value, pair := strings.Cut(tag, "=")
		if other, taken := tags[key]; !pair || key == "" || taken && other != value {
			key, value = tag, "" // it is found as it is written
		}
		if key != "" {
			tags[key] = value
		}
	}
	return tags
}

// defaultTimeout is that of a check over HTTP. Consul's is 10 s; here three in a row take a silent endpoint out of service.
const defaultTimeout = 3 * time.Second

// probe returns how EDS servers check the endpoint. They ask one port of it.
func (r *record) probe(port uint16) (p fleet.Probe, err error) {
	p.Kind = fleet.ProbeTCP
	asked := false
	for _, c := range r.Checks {
		switch {
		case !c.asks():
		case asked && (c.Port != p.Port || c.Path != "" && p.Path != "" && c.Path != p.Path):
			return p, invalid("Invalid check: %q asks for something else than the one before: a service has one check over HTTP or TCP, and any number with a TTL", c.ID)
		case !asked || c.Path != "":
			p.Port, p.Interval, p.Timeout = c.Port, within(c.Interval, fleet.MinInterval), within(c.Timeout, 0)
			if c.Path != "" {
				p.Kind, p.Path = fleet.ProbeHTTP, c.Path
			}
			if p.Timeout == 0 && p.Kind == fleet.ProbeHTTP {
				p.Timeout = defaultTimeout
			}
			asked = true
		}
	}
	if p.Port == port {
		p.Port = 0
	}
	return p, nil
}

func within(d, least time.Duration) time.Duration {
	return min(max(d, least), fleet.MaxCheck).Truncate(time.Millisecond)
}

// limit is for how long the endpoint may be out of service before it is deregistered.
func (r *record) limit() time.Duration {
	least := mostDown
	for _, c := range r.Checks {
		if c.Reap > 0 {
			least = min(least, max(c.Reap, leastDown))
		}
	}
	return least
}
