package consulapi

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/spelling"
)

// settingPrefix starts the keys of a service's Meta that declare its protocol and HTTP settings.
const settingPrefix = "rollcall-"

// maxTypos is the largest edit distance at which a key counts as a misspelled setting.
const maxTypos = 2

// applyMetaSettings stores the settings from a service's Meta in m, and returns their keys. It applies the valid
// settings even if the error reports others. A key that is no setting remains a tag, unless it looks like a misspelled
// setting, because ignoring a misspelled rollcall-internal would expose the service.
func applyMetaSettings(m *fleet.Member, meta map[string]string) (keys []string, err error) {
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		name, hasPrefix := strings.CutPrefix(strings.ToLower(key), settingPrefix)
		if !hasPrefix {
			continue
		}
		var invalid error
		if setting, known := fleet.FindHTTPSetting(name); known {
			invalid = setting.Declare(&m.Settings, meta[key])
		} else if name == "protocol" {
			m.Protocol, invalid = fleet.ParseProtocol(meta[key])
		} else if nearest := spelling.Nearest(name, settingNames()); nearest != "" &&
			spelling.Distance(name, nearest) <= maxTypos {
			invalid = fmt.Errorf("it is not a setting: did you mean %s%s?", settingPrefix, nearest)
		} else {
			continue
		}
		if invalid != nil {
			err = errors.Join(err, fmt.Errorf("key %.60q: %w", key, invalid))
			continue
		}
		keys = append(keys, key)
	}
	return keys, err
}

func settingNames() []string {
	names := []string{"protocol"}
	for _, setting := range fleet.AllHTTPSettings() {
		names = append(names, setting.Flag())
	}
	return names
}
