package fleet

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// HTTPSettings says how Envoy proxies the requests for a service. Its endpoints declare the settings, and operators can
// override them. Each value is text in the form that [HTTPSetting.Parse] returns, or "" if it is not set.
type HTTPSettings struct {
	StripPrefix    string `json:"strip_prefix,omitempty"`    // "true" or "false".
	Internal       string `json:"internal,omitempty"`        // "true" or "false".
	Sticky         string `json:"sticky,omitempty"`          // "true" or "false".
	RequestTimeout string `json:"request_timeout,omitempty"` // A duration such as "2m0s", or "off".
	RetryOn        string `json:"retry_on,omitempty"`        // Status codes such as "502,503", or "off".
}

// wireSettings is HTTPSettings with the keys that it has in a member's metadata. Each setting is a top-level field of
// the metadata, because older releases retain unknown fields only at the top level, and need them to verify the
// signature.
type wireSettings struct {
	StripPrefix    string `json:"sp,omitempty"`
	Internal       string `json:"in,omitempty"`
	Sticky         string `json:"st,omitempty"`
	RequestTimeout string `json:"rt,omitempty"`
	RetryOn        string `json:"ro,omitempty"`
}

// SettingKind is the type of a setting's value.
type SettingKind int

// The values of SettingKind.
const (
	SettingSwitch   SettingKind = iota // "true" or "false".
	SettingDuration                    // A duration, or "off".
	SettingStatuses                    // A comma-separated list of HTTP status codes, or "off".
)

// HTTPSetting defines one field of [HTTPSettings]. Flags, container labels, Consul metadata, JSON fields, validation
// and the table in the manual all derive from these definitions.
type HTTPSetting struct {
	Name string // The name in JSON and in override files, such as "strip_prefix".
	Kind SettingKind
	Help string // What the setting does, worded as the help text of a flag.

	field func(*HTTPSettings) *string
}

// AllHTTPSettings returns the definitions of all settings, in the order of the fields of [HTTPSettings].
func AllHTTPSettings() []HTTPSetting {
	return []HTTPSetting{
		{
			"strip_prefix", SettingSwitch, "remove the route's path prefix from requests, and send it in X-Forwarded-Prefix",
			func(s *HTTPSettings) *string { return &s.StripPrefix },
		},
		{
			"internal", SettingSwitch, "leave the service's routes out of HTTPS listeners",
			func(s *HTTPSettings) *string { return &s.Internal },
		},
		{
			"sticky", SettingSwitch, "keep each caller on one endpoint, with a cookie",
			func(s *HTTPSettings) *string { return &s.Sticky },
		},
		{
			"request_timeout", SettingDuration, "limit the time from the end of a request to the end of its response",
			func(s *HTTPSettings) *string { return &s.RequestTimeout },
		},
		{
			"retry_on", SettingStatuses, "retry idempotent requests on another endpoint after these status codes",
			func(s *HTTPSettings) *string { return &s.RetryOn },
		},
	}
}

// FindHTTPSetting returns the setting whose Name or [HTTPSetting.Flag] is name.
func FindHTTPSetting(name string) (HTTPSetting, bool) {
	for _, setting := range AllHTTPSettings() {
		if setting.Name == name || setting.Flag() == name {
			return setting, true
		}
	}
	return HTTPSetting{}, false
}

// Flag returns the setting's name in flags, container labels and Consul metadata, such as "strip-prefix".
func (d HTTPSetting) Flag() string { return strings.ReplaceAll(d.Name, "_", "-") }

const (
	settingTrue = "true"
	settingOff  = "off"

	maxRequestTimeout = 24 * time.Hour
	maxRetryStatuses  = 10
)

// Default returns the value that applies if the setting is not set.
func (d HTTPSetting) Default() string {
	if d.Kind == SettingSwitch {
		return "false"
	}
	return settingOff
}

// Get returns the setting's value in s, or "" if it is not set.
func (d HTTPSetting) Get(s HTTPSettings) string { return *d.field(&s) }

// Effective returns the setting's value in s, or its default.
func (d HTTPSetting) Effective(s HTTPSettings) string { return cmp.Or(d.Get(s), d.Default()) }

// Set stores a result of [HTTPSetting.Parse] in s. An empty value unsets the setting.
func (d HTTPSetting) Set(s *HTTPSettings, value string) { *d.field(s) = value }

// Declare parses text and stores it in s. It unsets the setting if text means the default, which then takes no space in
// a member's metadata.
func (d HTTPSetting) Declare(s *HTTPSettings, text string) error {
	value, err := d.Parse(text)
	if err == nil {
		d.Set(s, omitDefault(value, d.Default()))
	}
	return err
}

// Parse validates a value and returns its canonical form. The error does not mention the setting, whose name depends on
// where the value came from.
func (d HTTPSetting) Parse(text string) (value string, err error) {
	switch lower := strings.ToLower(strings.TrimSpace(text)); {
	case lower == settingOff || lower == d.Default():
		value = d.Default()
	case d.Kind == SettingDuration:
		value, err = parseRequestTimeout(lower)
	case d.Kind == SettingStatuses:
		value, err = parseStatuses(lower)
	case lower == settingTrue || lower == "on":
		value = settingTrue
	default:
		err = errors.New("want true or false")
	}
	if err != nil {
		return "", fmt.Errorf("%.60q is not valid: %w", text, err)
	}
	return value, nil
}

func parseRequestTimeout(text string) (string, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < time.Millisecond || d > maxRequestTimeout {
		return "", errors.New("want a duration from 1ms to 24h, such as 30s or 2m, or off")
	}
	return d.Round(time.Millisecond).String(), nil
}

func parseStatuses(text string) (string, error) {
	var codes []string
	for item := range strings.SplitSeq(text, ",") {
		code, err := strconv.Atoi(strings.TrimSpace(item))
		isErrorStatus := err == nil && code >= 400 && code <= 599
		if !isErrorStatus || len(codes) == maxRetryStatuses {
			return "", fmt.Errorf("want up to %d status codes from 400 to 599, such as 502,503, or off", maxRetryStatuses)
		}
		codes = append(codes, strconv.Itoa(code))
	}
	slices.Sort(codes)
	return strings.Join(slices.Compact(codes), ","), nil
}

// Check returns an error if a value is invalid or not in canonical form.
func (s HTTPSettings) Check() error {
	if s == (HTTPSettings{}) {
		return nil
	}
	for _, setting := range AllHTTPSettings() {
		value := setting.Get(s)
		if value == "" {
			continue
		}
		canonical, err := setting.Parse(value)
		if err != nil {
			return fmt.Errorf("%s: %w", setting.Name, err)
		}
		if canonical != value {
			return fmt.Errorf("%s: %.60q is not in canonical form: want %q", setting.Name, value, canonical)
		}
	}
	return nil
}

// StripsPrefix reports whether Envoy removes a route's prefix from the path.
func (s HTTPSettings) StripsPrefix() bool { return s.StripPrefix == settingTrue }

// IsInternal reports whether the service is hidden from HTTPS listeners.
func (s HTTPSettings) IsInternal() bool { return s.Internal == settingTrue }

// IsSticky reports whether a cookie keeps each caller on one endpoint.
func (s HTTPSettings) IsSticky() bool { return s.Sticky == settingTrue }

// Timeout returns the request timeout, or zero if there is none.
func (s HTTPSettings) Timeout() time.Duration {
	d, _ := time.ParseDuration(s.RequestTimeout) // The values that do not parse mean that there is no timeout.
	return d
}

// RetryStatuses returns the status codes after which idempotent requests are retried.
func (s HTTPSettings) RetryStatuses() (codes []uint32) {
	for item := range strings.SplitSeq(s.RetryOn, ",") {
		if code, err := strconv.ParseUint(item, 10, 16); err == nil {
			codes = append(codes, uint32(code))
		}
	}
	return codes
}
