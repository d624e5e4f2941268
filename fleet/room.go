package fleet

import (
	"fmt"
	"math"
	"time"
)

// CheckRoom returns an error if m is invalid, or if its metadata would exceed [MaxMeta] either now or after any later
// change of health, weight, revision or start time. If signed is true, it also reserves room for a signature.
func CheckRoom(m Member, signed bool) error {
	m.Signature = ""
	m.HealthDetail = "" // It only uses room that is left over.
	m.StoppingAfter = 0 // It fits in the room for the revision's digits that no process ever reaches.
	size, err := m.encodedSize()
	if err != nil {
		return err
	}
	worstSize, err := m.worstCase().encodedSize()
	if err != nil {
		return err
	}
	available := MaxMeta - (worstSize - size)
	reserved := fmt.Sprintf("%d are kept for later states", worstSize-size)
	if signed {
		available -= signatureFieldSize
		reserved += fmt.Sprintf(" and %d for the signature", signatureFieldSize)
	}
	if size > available {
		return fmt.Errorf("metadata takes %d bytes, %d more than are left (of %d, %s): shorten the service name, "+
			"the locality, the health path, the tags or the routes, or move headers to rollcall set",
			size, size-available, MaxMeta, reserved)
	}
	return nil
}

// encodedSize validates m and returns the size of its metadata in bytes, which may exceed MaxMeta.
func (m Member) encodedSize() (int, error) {
	if err := m.validate(); err != nil {
		return 0, err
	}
	b, err := m.encode()
	return len(b), err
}

// worstCase returns m in the state that has the largest metadata.
func (m Member) worstCase() Member {
	m.Revision = math.MaxUint64
	m.Started = time.Date(maxYear, 12, 31, 0, 0, 0, 0, time.UTC) // The clock may be set forward.
	m.Endpoint.Health = Draining
	if m.Role == RoleUpstream {
		m.Endpoint.Health, m.Endpoint.Weight = Unhealthy, MaxWeight
	}
	return m
}
