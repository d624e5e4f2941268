package eds

import (
	"fmt"
	"slices"
	"strings"
)

// sharedFlags returns the settings that affect what xDS clients receive, and should therefore be the same on all EDS
// servers. Servers of different releases compare the values as text, so their format must not change.
func (o Options) sharedFlags() map[string]string {
	// A file may be at a different path on each machine, so only its presence is compared.
	presence := func(path string) string {
		if path == "" {
			return "not set"
		}
		return "set"
	}
	set := func(values []string) string {
		if len(values) == 0 {
			return "not set"
		}
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(values))), ",")
	}
	var subsets, networks []string
	for _, keys := range o.Subsets {
		subsets = append(subsets, strings.Join(slices.Sorted(slices.Values(keys)), "+"))
	}
	for _, network := range o.Trust.AllowAddresses {
		networks = append(networks, network.Masked().String())
	}
	guard := "off"
	if o.Guard >= 0 {
		guard = fmt.Sprint(o.Guard)
	}
	flags := map[string]string{
		"--allow-address":  set(networks),
		"--aperture":       fmt.Sprint(o.Aperture),
		"--believe-envoys": fmt.Sprint(o.BelieveEnvoys),
		"--forget":         o.Forget.String(),
		"--guard":          guard,
		"--guard-hold":     o.GuardHold.String(),
		"--lb-policy":      o.LBPolicy,
		"--lean-endpoints": fmt.Sprint(o.LeanEndpoints),
		"--max-endpoints":  fmt.Sprint(o.Trust.MaxEndpoints),
		"--max-services":   fmt.Sprint(o.Trust.MaxServices),
		"--near":           o.Near,
		"--reserved-names": set(o.Trust.Reserved),
		"--route-policy":   presence(o.Trust.RoutePolicy),
		"--service-keys":   presence(o.Trust.ServiceKeys),
		"--subset-keys":    set(subsets),
		"--xds-policy":     presence(o.Access.Policy),
	}
	// A server that orders no certificates conflicts with none that does.
	if o.AutoHTTPS.Directory != "" {
		flags["--acme-directory"] = o.AutoHTTPS.Directory
	}
	return flags
}
