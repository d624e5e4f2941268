package operator

import (
	"maps"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// settingsTarget is the Host of the override that holds a service's settings.
const settingsTarget = "settings"

// settingsOf returns the settings that o overrides, by their names in the API. o may be nil.
func settingsOf(o *client.Override) map[string]string {
	if o == nil {
		return nil
	}
	values := map[string]string{
		"protocol": o.Protocol, "lb_policy": o.Policy, "near": o.Near, "warmup": o.Warmup, "aperture": o.Aperture,
	}
	for _, setting := range fleet.AllHTTPSettings() {
		values[setting.Name] = setting.Get(o.HTTPSettings)
	}
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return values
}

// changedSettings returns the settings of after that are new or have a new value.
func changedSettings(before, after *client.Override) map[string]string {
	old, values := settingsOf(before), settingsOf(after)
	maps.DeleteFunc(values, func(name, value string) bool { return old[name] == value })
	return values
}

// valuesSetBy returns the settings in a patch, without those that it removes.
func valuesSetBy(change client.Change) map[string]string {
	values := make(map[string]string)
	for name, value := range change {
		if text, isSet := value.(string); isSet {
			values[name] = text
		}
	}
	return values
}

// listSettings lists settings as the flags spell them.
func listSettings(names []string) string { return settingFlag(strings.Join(names, ", ")) }
