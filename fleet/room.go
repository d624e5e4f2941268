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
	now, err := m.size()
	if err != nil {
		return err
	}
	most, err := m.longest().size()
	if err != nil {
		return err
	}
	left := MaxMeta - (most - now)
	kept := fmt.Sprintf("%d are kept for later states", most-now)
	if signed {
		left -= signatureRoom
		kept += fmt.Sprintf(" and %d for the signature", signatureRoom)
	}
	if now > left {
		return fmt.Errorf("metadata takes %d bytes, %d more than are left (of %d, %s): shorten the service name, the locality, the health path, the tags or the routes", now, now-left, MaxMeta, kept)
	}
	return nil
}

// encodedSize validates m and returns the size of its metadata in bytes, which may exceed MaxMeta.
func (m Member) size() (int, error) {
	if err := m.check(); err != nil {
		return 0, err
	}
	b, err := m.encode()
	return len(b), err
}

// worstCase returns m in the state that has the largest metadata.
func (m Member) longest() Member {
	m.Revision = math.MaxUint64
	m.Started = time.Date(maxYear, 12, 31, 0, 0, 0, 0, time.UTC) // The clock may be set forward.
	m.Endpoint.Health = Draining
	if m.Role == RoleUpstream {
		m.Endpoint.Health, m.Endpoint.Weight = Unhealthy, MaxWeight
	}
	return m
}
