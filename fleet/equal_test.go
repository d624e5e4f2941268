package fleet_test

import (
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestMemberEqualityComparesEveryField(t *testing.T) {
	m := fleet.Member{Endpoint: fleet.Endpoint{Tags: map[string]string{"a": "b"}}}
	same := fleet.Member{Endpoint: fleet.Endpoint{Tags: map[string]string{"a": "b"}}}
	if !m.Equal(&same) {
		t.Fatal("Equal returns false for identical members")
	}
	visitLeafFields(reflect.ValueOf(&same).Elem(), "Member", func(path string, v reflect.Value) {
		before := reflect.New(v.Type()).Elem()
		before.Set(v)
		v.Set(differentValue(t, path, v))
		if m.Equal(&same) {
			t.Errorf("Equal ignores a difference in %s", path)
		}
		v.Set(before)
	})
}

// visitLeafFields calls visit for each field, and descends into the structs of package fleet.
func visitLeafFields(v reflect.Value, path string, visit func(string, reflect.Value)) {
	if v.Kind() != reflect.Struct || v.Type().PkgPath() != reflect.TypeFor[fleet.Member]().PkgPath() {
		visit(path, v)
		return
	}
	for i := range v.NumField() {
		visitLeafFields(v.Field(i), path+"."+v.Type().Field(i).Name, visit)
	}
}

// differentValue returns a value of v's type that differs from v.
func differentValue(t *testing.T, path string, v reflect.Value) reflect.Value {
	switch v.Interface().(type) {
	case netip.AddrPort:
		return reflect.ValueOf(netip.MustParseAddrPort("10.0.0.1:80"))
	case time.Time:
		return reflect.ValueOf(time.Unix(1, 0))
	case uuid.UUID:
		return reflect.ValueOf(uuid.Max)
	case time.Duration:
		return reflect.ValueOf(time.Second)
	case []fleet.Route:
		return reflect.ValueOf([]fleet.Route{{Host: "a", Prefix: "/"}})
	case *fleet.Crashes:
		return reflect.ValueOf(&fleet.Crashes{ExitCode: 1})
	case map[string]string:
		return reflect.ValueOf(map[string]string{"a": "c"})
	}
	switch v.Kind() {
	case reflect.String:
		return reflect.ValueOf("x").Convert(v.Type())
	case reflect.Bool:
		return reflect.ValueOf(true)
	case reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return reflect.ValueOf(7).Convert(v.Type())
	default:
		t.Fatalf("%s has the unsupported type %s: add a case to differentValue", path, v.Type())
		return v
	}
}
