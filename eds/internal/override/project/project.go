// Package project decides which Compose project has a service's name. A container with an empty label rollcall.service
// takes its name from its Compose file, and unrelated projects often use the same name there. Such an implicit name
// therefore belongs to the first project that registers the service, on any machine. A name that a label spells out is
// the user's choice, and is never refused.
//
// The package is pure. Package admit refuses the other projects' containers, and package reconcile stores the holders, so
// that they outlast restarts of the containers and of the EDS servers.
package project

import (
	"cmp"
	"fmt"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// IsInProject reports whether m is relevant to Holders.
func IsInProject(m *fleet.Member) bool { return m.Project != "" }

// Holders returns the project that has the name of each service that has a member with an implicit name. That is the
// recorded project, or else the project of the admitted member that started first, whether or not its name is implicit.
func Holders(members []*fleet.Member, recorded map[string]string) map[string]string {
	holders := make(map[string]string)
	first := make(map[string]*fleet.Member) // It has an entry for each service that has no record.
	for _, m := range members {
		if !m.IsNameImplicit {
			continue
		}
		if holder, isRecorded := recorded[m.Service]; isRecorded {
			holders[m.Service] = holder
		} else {
			first[m.Service] = nil
		}
	}
	if len(first) == 0 {
		return holders
	}
	for _, m := range members {
		best, isOpen := first[m.Service]
		if !isOpen || !IsInProject(m) || m.Quarantine != "" {
			continue
		}
		if best == nil || cmp.Or(m.Started.Compare(best.Started), cmp.Compare(m.Project, best.Project)) < 0 {
			first[m.Service] = m
			holders[m.Service] = m.Project
		}
	}
	return holders
}

// RefusalReason returns why m may not be part of its service, or "" if it may.
func RefusalReason(m *fleet.Member, holders map[string]string) string {
	holder := holders[m.Service]
	if !m.IsNameImplicit || holder == "" || holder == m.Project {
		return ""
	}
	return fmt.Sprintf("Compose project %[1]s has an empty label rollcall.service, and %[2]s had the name %[3]s first: in %[1]s, "+
		"write `rollcall.service: %[1]s-%[3]s`, which needs its own routes and login, or `rollcall.service: %[3]s` to "+
		"join or succeed %[2]s", m.Project, holder, m.Service)
}
