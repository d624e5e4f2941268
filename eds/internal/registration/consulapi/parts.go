package consulapi

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
)

// These are the parts of a record that requests change independently of each other. Each check's status is another
// part. See regstore.Part. The names are stored and replicated.
const (
	partService     = "service"
	partChecks      = "checks" // Which checks there are, and their definitions.
	partMaintenance = "maintenance"
)

func statusPart(checkID string) string { return "status " + checkID }

// parts returns the names of all parts of r. The value is true for those that are listed in stated.
func (r *record) parts(stated []string) map[string]bool {
	parts := map[string]bool{partService: false, partChecks: false, partMaintenance: false}
	for _, c := range r.Checks {
		parts[statusPart(c.ID)] = false
	}
	for name := range parts {
		parts[name] = slices.Contains(stated, name)
	}
	return parts
}

// changedStatuses returns the status parts of the checks in after that are new, or whose result differs from the one in
// before.
func changedStatuses(before, after []check) (parts []string) {
	for _, c := range after {
		if !slices.ContainsFunc(before, func(old check) bool {
			hasSameResult := old.Status == c.Status && old.Output == c.Output && old.Hanging == c.Hanging
			return old.ID == c.ID && hasSameResult
		}) {
			parts = append(parts, statusPart(c.ID))
		}
	}
	return parts
}

// Combine is the regstore.CombineFunc for the registrations that are made through Consul's API. Every EDS server needs
// it, even one that does not serve that API, because each takes part in replication.
func Combine(base, other regstore.Registration, parts []string) (req regstore.Request, err error) {
	rec, err := recordOf(base)
	if err != nil {
		return req, err
	}
	donor, err := recordOf(other)
	if err != nil {
		return req, err
	}
	machine, err := machineOf(base)
	if err != nil {
		return req, err
	}
	rec.takeParts(donor, parts)
	req.Member = rec.toMember(base.Addr)
	req.Parts = rec.parts(nil)
	req.Lease, err = rec.lease(machine)
	return req, err
}

// takeParts replaces the named parts of r with those of donor.
func (r *record) takeParts(donor record, parts []string) {
	own := *r
	if slices.Contains(parts, partService) {
		r.Service = donor.Service
	}
	if slices.Contains(parts, partMaintenance) {
		r.Maintenance = donor.Maintenance
	}
	if slices.Contains(parts, partChecks) {
		r.Checks = donor.Checks
	}
	r.Checks = slices.Clone(r.Checks)
	for i, c := range r.Checks {
		source := own
		if slices.Contains(parts, statusPart(c.ID)) {
			source = donor
		}
		if j := source.checkIndex(c.ID); j >= 0 {
			r.Checks[i].inheritStatus(source.Checks[j])
		}
	}
}

// machineOf returns the machine to which the IDs of a registration are scoped. See serviceLeaseName.
func machineOf(r regstore.Registration) (netip.Addr, error) {
	if len(r.Names) == 0 {
		return netip.Addr{}, fmt.Errorf("the registration at %s has no Consul ID", r.Addr)
	}
	machine, _, _ := strings.Cut(r.Names[0], " ")
	return netip.ParseAddr(machine)
}
