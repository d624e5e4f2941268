package overridejson

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// settingText returns the JSON value of an HTTP setting as text. The API responds with strings, but also accepts true,
// 503, and lists such as [502, 503].
func settingText(setting fleet.HTTPSetting, v jsontext.Value) string {
	var items []jsontext.Value
	if v.Kind() != '[' || json.Unmarshal(v, &items) != nil {
		items = []jsontext.Value{v}
	}
	if len(items) == 0 {
		return "off"
	}
	texts := make([]string, len(items))
	for i, item := range items {
		if item.Kind() != '"' || json.Unmarshal(item, &texts[i]) != nil {
			texts[i] = string(item)
		}
	}
	return strings.Join(texts, setting.Separator())
}

// patchHTTPSetting sets an operator's value for one HTTP setting, or removes it if v is null.
func patchHTTPSetting(s *fleet.HTTPSettings, setting fleet.HTTPSetting, v jsontext.Value) (err error) {
	var value string
	if !isNull(v) {
		if value, err = setting.Parse(settingText(setting, v)); err != nil {
			return fmt.Errorf("%s %w", setting.Name, err)
		}
	}
	setting.Set(s, value)
	return nil
}

// TakeHTTPSettings returns the HTTP settings in the body of a registration, and the body without them.
func TakeHTTPSettings(body []byte) (declared fleet.HTTPSettings, rest []byte, err error) {
	var fields map[string]jsontext.Value
	if json.Unmarshal(body, &fields) != nil {
		return declared, body, nil // The caller reports the mistake when it decodes the rest.
	}
	before := len(fields)
	for _, setting := range fleet.AllHTTPSettings() {
		if v := fields[setting.Name]; v != nil && !isNull(v) {
			if err := setting.Declare(&declared, settingText(setting, v)); err != nil {
				return declared, nil, fmt.Errorf("%s %w", setting.Name, err)
			}
		}
		delete(fields, setting.Name)
	}
	if len(fields) == before {
		return declared, body, nil
	}
	rest, err = json.Marshal(fields, json.Deterministic(true))
	return declared, rest, err
}
