package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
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

// takeHTTPSettings returns the HTTP settings in the body of a registration, and the body without them.
func takeHTTPSettings(body []byte) (declared fleet.HTTPSettings, rest []byte, err error) {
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

// getSettings handles GET /settings/{service}. It lists the value of each setting, and its source.
func (a *apiHandler) getSettings(w http.ResponseWriter, r *http.Request) error {
	if _, err := readQuery(r); err != nil {
		return err
	}
	name, err := serviceName(r)
	if err != nil {
		return err
	}
	s, err := a.requireService(name)
	if err != nil {
		return err
	}
	settings := append(effectiveHTTPSettings(&s), a.effectiveClusterSettings(r.Context(), &s)...)
	v := client.ServiceSettings{Service: name, Settings: settings}
	if s.Settings != nil {
		v.Override = new(viewOverride(*s.Settings))
	}
	return writeJSON(w, http.StatusOK, v)
}

func effectiveHTTPSettings(s *registry.Service) (list []client.Setting) {
	for _, setting := range fleet.AllHTTPSettings() {
		v := client.Setting{Name: setting.Name, Value: setting.Effective(s.HTTPSettings), Source: client.SourceDefault}
		if d := s.Declaration(setting); d.Of > 0 {
			v.Source, v.Declared = client.SourceEndpoints, cmp.Or(d.Value, setting.Default())
			v.Agree, v.Of = d.Agree, d.Of
		}
		if s.Settings != nil && setting.Get(s.Settings.HTTPSettings) != "" {
			v.Source = client.SourceOperator
		}
		list = append(list, v)
	}
	return list
}

// effectiveClusterSettings returns the settings that are not HTTP settings.
func (a *apiHandler) effectiveClusterSettings(ctx context.Context, s *registry.Service) []client.Setting {
	// choose prefers the operator's value, then the value from otherSource, and then the default.
	choose := func(name, operator, other, otherSource, byDefault string) client.Setting {
		switch {
		case operator != "":
			return client.Setting{Name: name, Value: operator, Source: client.SourceOperator}
		case other != "" && other != byDefault:
			return client.Setting{Name: name, Value: other, Source: otherSource}
		default:
			return client.Setting{Name: name, Value: byDefault, Source: client.SourceDefault}
		}
	}
	set, serverAperture := s.JSON(), ""
	if a.Aperture > 0 && s.AllowsDefaultAperture() {
		serverAperture = strconv.Itoa(a.Aperture)
	}
	policy := choose("lb_policy", set.Policy, a.DefaultPolicy, client.SourceServer, override.PolicyRoundRobin)
	policy.Value = a.effectivePolicy(ctx, s, policy.Value)
	return []client.Setting{
		choose("protocol", set.Protocol, s.Protocol, client.SourceEndpoints, override.HTTP1),
		policy,
		choose("near", set.Near, string(a.Near), client.SourceServer, "off"),
		choose("warmup", set.Warmup, "", "", "off"),
		choose("aperture", string(set.Aperture), serverAperture, client.SourceServer, "off"),
	}
}
