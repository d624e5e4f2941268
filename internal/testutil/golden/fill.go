package golden

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"
)

// fixedValues has a value for each type that cannot be filled field by field.
var fixedValues = map[reflect.Type]any{
	reflect.TypeFor[time.Time]():      time.Date(2026, 1, 2, 3, 4, 5, 6_000_000, time.UTC),
	reflect.TypeFor[netip.Addr]():     netip.MustParseAddr("192.0.2.1"),
	reflect.TypeFor[netip.AddrPort](): netip.MustParseAddrPort("192.0.2.1:80"),
}

// fill sets v, and every exported field within it, to a value that is not zero. The values derive from the encoded
// name of the field, so they stay the same when a Go field is renamed or another field is added. Parents lists the
// enclosing struct types, which ends the descent into a recursive type.
func fill(v reflect.Value, name string, parents []reflect.Type) error {
	if fixed, ok := fixedValues[v.Type()]; ok {
		v.Set(reflect.ValueOf(fixed))
		return nil
	}
	number := crc32.ChecksumIEEE([]byte(name))%99 + 1
	switch kind := v.Kind(); {
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString(strings.ToLower(name))
	case v.CanInt():
		v.SetInt(int64(number))
	case v.CanUint():
		v.SetUint(uint64(number))
	case v.CanFloat():
		v.SetFloat(float64(number) + 0.5)
	case kind == reflect.Interface && v.NumMethod() == 0:
		v.Set(reflect.ValueOf(strings.ToLower(name)))
	case kind == reflect.Struct:
		return fillStruct(v, parents)
	default:
		return fillContainer(v, name, parents)
	}
	return nil
}

func fillStruct(v reflect.Value, parents []reflect.Type) error {
	if slices.Contains(parents, v.Type()) {
		return nil
	}
	parents = append(slices.Clip(parents), v.Type())
	// Within a type that encodes itself there are no tags, and Go field names must not reach the golden file.
	custom := slices.ContainsFunc(parents, hasEncoder)
	for field, value := range v.Fields() {
		if !isEncoded(field) {
			continue
		}
		name := cmp.Or(tagName(field), field.Name)
		if custom || isInlined(field) {
			name = fmt.Sprint("field", field.Index[0])
		}
		if err := fill(value, name, parents); err != nil {
			return fmt.Errorf("%s: %w", field.Name, err)
		}
	}
	return nil
}

func fillContainer(v reflect.Value, name string, parents []reflect.Type) error {
	typ := v.Type()
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(typ.Elem()))
		return fill(v.Elem(), name, parents)
	case reflect.Array:
		return fill(v.Index(0), name, parents)
	case reflect.Slice:
		if typ.Elem().Kind() == reflect.Uint8 && typ.Implements(reflect.TypeFor[json.Marshaler]()) {
			v.SetBytes([]byte(`{"raw":true}`))
			return nil
		}
		v.Set(reflect.MakeSlice(typ, 1, 1))
		return fill(v.Index(0), name, parents)
	case reflect.Map:
		key, element := reflect.New(typ.Key()).Elem(), reflect.New(typ.Elem()).Elem()
		if err := cmp.Or(fill(key, "key", parents), fill(element, name, parents)); err != nil {
			return err
		}
		v.Set(reflect.MakeMap(typ))
		v.SetMapIndex(key, element)
		return nil
	default:
		return fmt.Errorf("no sample value for type %s: add one to fixedValues", typ)
	}
}
