package containers

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// ExplainSize adds advice to an error that says that e's metadata is too large. It returns any other error unchanged.
func (e Endpoint) ExplainSize(err error) error {
	if _, isTooLarge := errors.AsType[*fleet.MetaSizeError](err); isTooLarge && e.shrinkAdvice != "" {
		return fmt.Errorf("%w; %s", err, e.shrinkAdvice)
	}
	return err
}

// shrinkAdvice says what to do if the labels of one section do not fit into an endpoint's metadata. It names the largest
// label, and the command that can replace the largest of those that have one.
func shrinkAdvice(service, section string, labels map[string]string) string {
	fields := slices.Sorted(maps.Keys(labels))
	slices.SortStableFunc(fields, func(a, b string) int { return len(labels[b]) - len(labels[a]) })
	if len(fields) == 0 {
		return ""
	}
	largest := fields[0]
	advice := fmt.Sprintf("the largest label is %s, with %d bytes", labelName(section, largest), len(labels[largest]))
	for _, field := range fields {
		command := replacementCommand(service, field)
		switch {
		case command == "":
		case field == largest:
			return advice + ": remove it, and use " + command
		default:
			return advice + ": shorten it, or replace " + labelName(section, field) + " with " + command
		}
	}
	return advice + ": shorten it"
}

// replacementCommand returns the command with which an operator gets the effect of a label, or "" if there is none. It
// has placeholders instead of the label's value, which would not fit into a message.
func replacementCommand(service, field string) string {
	if !fleet.IsHostName(service) || strings.HasPrefix(service, "-") { // The name would need quoting.
		service = "SERVICE"
	}
	setting, isSetting := fleet.FindHTTPSetting(field)
	switch {
	case field == "route":
		return fmt.Sprintf("rollcall route set HOST %s for each host", service)
	case !isSetting, setting.Kind == fleet.SettingSwitch: // A switch takes too little space to matter.
		return ""
	case setting.Kind == fleet.SettingHeaders:
		return fmt.Sprintf("rollcall set %s --%s 'NAME: VALUE', repeating the flag for each header", service, setting.Flag())
	default:
		return fmt.Sprintf("rollcall set %s --%s %s", service, setting.Flag(), strings.ToUpper(setting.Name))
	}
}
