package api

import (
	"net/http"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// addWarnings adds everything that may surprise the author of a write to its result. It may query other EDS servers and dial
// listed addresses, so it must not run inside a transaction. It does neither for a drain, which may be urgent.
func (a *apiHandler) addWarnings(r *http.Request, opts writeOptions, result *commitResult) {
	if opts.isFile {
		result.warnings = append(result.warnings, unknownNameWarnings(result.before.snap, opts.declared)...)
	}
	if len(result.keys) == 0 {
		return
	}
	before, after := result.before, result.after
	edited := after.findAll(result.keys)
	aboutLogins := lostLoginWarnings(before.snap, after.snap)
	if opts.keepsLogin {
		aboutLogins = append(aboutLogins, keptLoginWarnings(edited)...)
		edited = nil
	}
	result.concernsLogin = len(aboutLogins) > 0
	changes := result.changes()
	warnings := slices.Concat(aboutLogins, result.warnings, endedDrainWarnings(opts.actor, changes, before))
	if !opts.isFile {
		warnings = slices.Concat(warnings, repeatedDrainWarnings(opts, changes), sameOwnerWarnings(opts.actor, changes))
	}

	switch kind := result.keys[0].Kind(); {
	case opts.isFile:
		warnings = append(warnings, removedRouteWarnings(before, after, result.keys)...)
	case kind == override.KindEndpoint, kind == override.KindSelection: // The other kinds need ahead=true for an unknown name.
		warnings = append(warnings, unknownNameWarnings(after.snap, edited)...)
	}
	result.warnings = slices.Concat(
		warnings,
		containerWarnings(after.snap, edited),
		a.effectWarnings(r, after.snap, edited, changes),
		revivalWarnings(before, after.snap, result.keys),
		expiryWarnings(opts, changes),
		zoneTagWarnings(edited),
		a.manualListWarnings(r.Context(), opts, after.snap, edited),
	)
}
