package override

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// A setting that one of the types and functions of settings.go lacks would be lost on its way to an operator.
func TestEachSettingIsKnownEverywhere(t *testing.T) {
	all := reflect.TypeFor[ServiceSettings]()
	fields := slices.DeleteFunc(reflect.VisibleFields(all), func(f reflect.StructField) bool { return f.Anonymous })
	if len(SettingNames) != len(fields) {
		t.Fatalf("%d settings have the names %q", len(fields), SettingNames)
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
			t.Errorf("%s: %+v is read as %+v, %v", name, s, read, err)
		}
		var answered client.Override
		if s.CopyTo(&answered); reflect.DeepEqual(answered, client.Override{}) {
			t.Errorf("%s: the answer about an override does not have it", name)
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
				t.Errorf("%s: %s has %s, %v", name, what, b, err)
			}
		}
		if s.Describe() == "" {
			t.Errorf("%s: the overview does not have it", name)
		}
		if logged := s.Attr().Value.Group(); len(logged) != len(SettingNames) || logged[i].Key != name {
			t.Errorf("%s: logs have %v", name, logged)
		}
	}
}
