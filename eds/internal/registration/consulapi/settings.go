package consulapi

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
	"github.com/rollcall-fleet/rollcall/internal/util/spelling"
)

// settingPrefix starts the keys of a service's Meta that declare its protocol and HTTP settings.
const settingPrefix = "rollcall-"

// maxTypos is the largest edit distance at which a key counts as a misspelled setting.
const maxTypos = 2

// applyMetaSettings stores the settings from a service's Meta in m, and returns their keys. It applies the valid
// settings even if the error reports others. A key that is not a setting remains a tag.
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

// warnMisspelledSettings logs the keys of a service's Meta that resemble a setting, because a misspelled
// rollcall-internal leaves the service exposed. They are not rejected, because a key such as rollcall-interval may be
// meant as a tag.
func (a *Agent) warnMisspelledSettings(s service) {
	names := settingNames()
	for _, key := range slices.Sorted(maps.Keys(s.Meta)) {
		name, hasPrefix := strings.CutPrefix(strings.ToLower(key), settingPrefix)
		if _, known := fleet.FindHTTPSetting(name); !hasPrefix || known || slices.Contains(names, name) {
			continue
		}
		if nearest := spelling.Nearest(name, names); nearest != "" && spelling.Distance(name, nearest) <= maxTypos {
			a.throttledLogger.Warn("a Meta key resembles a setting, but is only a tag; correct it if you meant the setting",
				"service", sanitize.Clip(s.Service, fleet.MaxServiceName), "key", key, "setting", settingPrefix+nearest)
		}
	}
}

// warnJoinedHeaders logs a warning if the service's Meta seems to have several headers on one line. Consul's response
// has no place for it.
func (a *Agent) warnJoinedHeaders(s service) {
	for key, value := range s.Meta {
		if !strings.EqualFold(key, settingPrefix+"headers") {
			continue
		}
		if warning := userinput.JoinedHeadersWarning(value); warning != "" {
			a.throttledLogger.Warn("several headers seem to be on one line",
				"service", sanitize.Clip(s.Service, fleet.MaxServiceName), "reason", warning)
		}
	}
}

func settingNames() []string {
	names := []string{"protocol"}
	for _, setting := range fleet.AllHTTPSettings() {
		names = append(names, setting.Flag())
	}
	return names
}
