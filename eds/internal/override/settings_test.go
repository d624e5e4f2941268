package override

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// If any type or function in settings.go omitted a setting, operators would not see that setting.
func TestEveryServiceSettingAppearsInEveryOutputFormat(t *testing.T) {
	all := reflect.TypeFor[ServiceSettings]()
	fields := slices.DeleteFunc(reflect.VisibleFields(all), func(f reflect.StructField) bool { return f.Anonymous })
	if len(SettingNames) != len(fields) {
		t.Fatalf("there are %d settings and the names %q, want one name for each", len(fields), SettingNames)
	}
	for i, name := range SettingNames {
		var s ServiceSettings
		switch field := reflect.ValueOf(&s).Elem().FieldByIndex(fields[i].Index); field.Kind() {
		case reflect.String:
			field.SetString("some")
		case reflect.Int:
			field.SetInt(1000)
		default:
			field.Set(reflect.ValueOf(time.Minute).Convert(field.Type()))
		}
		if read, err := s.JSON().Settings(); read != s || err != nil {
			t.Errorf("%s: a round trip changed %+v to %+v (error: %v)", name, s, read, err)
		}
		var answered client.Override
		if s.CopyTo(&answered); reflect.DeepEqual(answered, client.Override{}) {
			t.Errorf("%s: CopyTo omits the setting", name)
		}
		for what, v := range map[string]any{"a declared file": s.JSON(), "a preview": ServiceSettings{}.Diff(s)} {
			b, err := json.Marshal(v)
			var fields map[string]any
			if err := json.Unmarshal(b, &fields); err != nil {
				t.Fatal(err)
			}
			if nested, ok := fields["http_settings"].(map[string]any); ok && len(fields) == 1 {
				fields = nested
			}
			if fields[name] == nil || len(fields) != 1 || err != nil {
				t.Errorf("%s: %s has %s (%v), want only this setting", name, what, b, err)
			}
		}
		if s.Describe() == "" {
			t.Errorf("%s: Describe omits the setting", name)
		}
		if logged := s.Attr().Value.Group(); len(logged) != len(SettingNames) || logged[i].Key != name {
			t.Errorf("%s: the log attributes are %v, want every setting in order", name, logged)
		}
	}
}
