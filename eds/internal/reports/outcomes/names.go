package outcomes

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// findAmbiguousNames returns the names under which Envoy's statistics mix the requests of two services. Only the load
// reports can tell such services apart.
func findAmbiguousNames(snap *registry.Snapshot) map[string]bool {
	ambiguous := make(map[string]bool)
	for i := range snap.Services {
		name := snap.Services[i].Name
		// Envoy counts both "a:b" and "a_b." as "a_b".
		statName := strings.TrimRight(strings.ReplaceAll(name, ":", "_"), ".")
		if statName != name || isScopeOfAnotherService(snap, name) {
			ambiguous[statName] = true
		}
	}
	return ambiguous
}

// isScopeOfAnotherService reports whether Envoy repeats another service's responses under this name, as it repeats those
// of "shop" under "shop.external".
func isScopeOfAnotherService(snap *registry.Snapshot, name string) bool {
	if !strings.Contains(name, ".") {
		return false
	}
	for _, scope := range []string{".external.", ".internal.", ".canary.", ".retry.", ".zone."} {
		if end := strings.LastIndex(name+".", scope); end >= 0 {
			if _, known := snap.Find(name[:end]); known {
				return true
			}
		}
	}
	return false
}
