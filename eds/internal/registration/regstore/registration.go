// Package regstore keeps the endpoints that programs register with a request over HTTP. EDS servers share them as
// they share overrides: one record for each address, of which the latest counts everywhere, in the form of a member's
// metadata. For the registry each is a member whose registrar speaks for it, so that guard, routes and history need
// know nothing of requests.
//
// Programs renew their registration by the same request. The server that hears it keeps the time, and tells the others
// only what changes: that a program has moved to another server, that it comes no more, or that it has left. Silence is
// no death: an endpoint that is late counts as one whose registrar is lost, which is served for as long as it answers.
package regstore

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// State says whether a registration stands.
type State string

// The states.
const (
	Renewed State = ""        // it is renewed in time
	Late    State = "late"    // it is not, which proves nothing
	Refused State = "refused" // its port refuses: whoever answers there later is another program
	Lost    State = "lost"    // nothing was heard of it for long
	Leaving State = "leaving" // a request has ended it: clients send nothing new, and finish what they have begun
	Left    State = "left"    // and have finished
)

// ended reports whether nothing but another request brings the endpoint back.
func (s State) ended() bool { return s.found() || s.requested() }

// requested reports whether a request has ended the registration.
func (s State) requested() bool { return s == Leaving || s == Left }

// found reports whether that was found out, and no request has said so: the program may live.
func (s State) found() bool { return s == Refused || s == Lost }

// Registration is an endpoint that was registered by a request. It is immutable.
type Registration struct {
	Addr     netip.AddrPort    `json:"Addr"`  // its key
	ID       uuid.UUID         `json:"ID"`    // of its process
	Stamp    replica.Stamp     `json:"Stamp"` // its server hears when the registration is renewed
	State    State             `json:"State,omitempty"`
	Since    time.Time         `json:"Since"`         // of State and Announces
	Came     time.Time         `json:"Came,omitzero"` // its last request, once it is not renewed; zero: the server that heard it is gone
	Announce json.RawMessage   `json:"Announce"`      // its metadata, as fleet.Encode has it, but for the tags, which may be longer
	Tags     map[string]string `json:"Tags,omitempty"`
	Asked    uint16            `json:"Asked,omitempty"` // the port that is checked; 0: that of Addr
	By       string            `json:"By"`              // see fleet.Registered
	Named    bool              `json:"Named,omitempty"`
	Instance string            `json:"Instance,omitempty"` // what its program calls this start of itself; may be empty
	Watched  bool              `json:"Watched,omitempty"`  // by the agent of its machine, which says what it finds: EDS servers look seldom
	Vanished bool              `json:"Vanished,omitempty"` // while it is late: nothing of its machine is heard
	Session  int64             `json:"Session,omitempty"`  // in which its agent has said so; a later one has a higher number
	Lease
}

// Version implements share.Record.
func (r Registration) Version() (id string, made replica.Stamp) {
	return replica.FormatID(hashOf(r.Addr)), r.Stamp
}

// Length implements share.Record.
func (r Registration) Length() int {
	n := 300 + len(r.Announce) + len(r.By) + len(r.Instance) + r.length()
	for key, value := range r.Tags {
		n += len(key) + len(value)
	}
	return n
}

// Later implements share.Record.
func (r Registration) Later() bool { return false }

func hashOf(addr netip.AddrPort) uint64 {
	b, _ := addr.MarshalBinary() // never fails
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}

// maxInstance limits the length of an Instance in bytes.
const maxInstance = 200

// Member returns r as the registry sees it, and the first problem of r.
func (r Registration) Member() (*fleet.Member, error) {
	if err := r.Stamp.Check(); err != nil {
		return nil, err
	}
	return r.decoded()
}

// decoded is Member for a registration that may have no stamp yet.
func (r Registration) decoded() (*fleet.Member, error) {
	m, err := fleet.Decode(r.Announce)
	if err == nil {
		err = errors.Join(fleet.CheckTags(r.Tags), r.check())
	}
	switch health := m.Endpoint.Health; {
	case err != nil:
		return nil, err
	case m.Role != fleet.RoleUpstream || m.Endpoint.Addr != r.Addr || !m.Probe.OnBehalf || health != fleet.Healthy && health != fleet.Unhealthy && health != fleet.Hanging:
		return nil, fmt.Errorf("what it announces is not of an endpoint that is registered at %s", r.Addr)
	case len(r.Instance) > maxInstance:
		return nil, fmt.Errorf("instance takes %d bytes, at most %d are allowed", len(r.Instance), maxInstance)
	case r.ID == uuid.Nil || r.By == "":
		return nil, errors.New("it does not say whose it is")
	}
	m.Probe.Port = r.Asked
	m.ID, m.Since, m.Registered = r.ID, r.Since, fleet.Registered{By: r.By, Named: r.Named, Refused: r.State.found(), Watched: r.Watched, Vanished: r.Vanished}
	if len(r.Tags) > 0 {
		m.Endpoint.Tags = r.Tags
	}
	if r.Watched && r.State != Renewed {
		m.Probe.Interval = 0 // that of the EDS servers, who are alone with it
		if m.Probe.Kind == fleet.ProbeNone {
			m.Probe.Kind = fleet.ProbeTCP
		}
	}
	switch r.State {
	case Renewed:
		m.Liveness = fleet.Alive
	case Late, Refused, Lost:
		m.Liveness = fleet.Dead
	case Leaving:
		m.Liveness, m.Endpoint.Health = fleet.Alive, fleet.Draining
	case Left:
		m.Liveness, m.Endpoint.Health = fleet.Left, fleet.Draining
	default:
		return nil, fmt.Errorf("its state %.20q is unknown", string(r.State))
	}
	return &m, nil
}

// Encode writes registrations for another EDS server.
func Encode(list []Registration) ([]byte, error) { return json.Marshal(list) }

// Decode reads registrations of another EDS server. The error names those that are left out.
func Decode(b []byte) ([]Registration, error) {
	var sent []json.RawMessage
	if err := json.Unmarshal(b, &sent); err != nil {
		return nil, fmt.Errorf("registrations of another server: %w", err)
	}
	list, refused := make([]Registration, 0, len(sent)), []error(nil)
	for i, b := range sent {
		var r Registration
		err := json.Unmarshal(b, &r)
		if err == nil {
			_, err = r.Member()
		}
		if err != nil {
			refused = append(refused, fmt.Errorf("registration %d of another server: %w", i, err))
			continue
		}
		list = append(list, r)
	}
	return list, errors.Join(refused[:min(len(refused), 3)]...)
}
