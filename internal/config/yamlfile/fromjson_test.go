package yamlfile

import (
	"encoding/json"
	"reflect"
	"testing"

	"pgregory.net/rapid"
	old "sigs.k8s.io/yaml" // which reads YAML 1.1, as many programs do
)

func TestJSONAsYAMLIsReadable(t *testing.T) {
	const document = `{"services":{"shop":{"on":true,"n":"on","weight":0.5,"bytes":67108864,"revision":9007199254740993,"hosts":[{"ip":"10.0.0.7","tags":{}},{"ip":"::1"}],"none":[],"zone":"eu-1a","text":"two\nlines"}}}`
	const want = `services:
  shop:
    bytes: 67108864
    hosts:
      - ip: "10.0.0.7"
        tags: {}
      - ip: "::1"
    "n": "on"
    none: []
    "on": true
    revision: 9007199254740993
    text: "two\nlines"
    weight: 0.5
    zone: eu-1a
`
	if got, err := FromJSON([]byte(document)); err != nil || string(got) != want {
		t.Errorf("it is\n%s, %v", got, err)
	}
}

func TestParseDoesNotTidyTheStringsThatFromJSONWrites(t *testing.T) {
	for _, text := range []string{"“disk”", "«a»", "\u00a0a\u00a0", "\ufeffa", "a\r\nb", " a\n\n", "a #b", "a,#b", "<<", "{{ a }}", "😀", ""} {
		document, err := json.Marshal(map[string]string{text: text})
		if err != nil {
			t.Fatal(err)
		}
		written, err := FromJSON(document)
		if err != nil {
			t.Fatal(err)
		}
		root, err := Parse(written)
		if err != nil || len(root.Content) != 2 || root.Content[0].Value != text || root.Content[1].Value != text {
			t.Errorf("%q is written as %q, which is not read back as it was: %v", text, written, err)
		}
	}
}

func TestJSONAsYAMLSaysTheSameToReadersOfEachVersion(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.OneOf(rapid.String(), rapid.SampledFrom([]string{"on", "Yes", "~", "null", "1_000", "0x1f", "2026-12-24", "1:30", "- a", "a: b", "#", " a ", "\t", "y"}))
		value := map[string]any{}
		for range rapid.IntRange(0, 5).Draw(t, "fields") {
			value[text.Draw(t, "key")] = rapid.OneOf(
				rapid.Map(text, func(s string) any { return s }),
				rapid.Map(rapid.SliceOfN(text, 0, 3), func(s []string) any {
					list := []any{}
					for _, one := range s {
						list = append(list, one)
					}
					return list
				}),
				rapid.Map(rapid.Float64Range(-1e6, 1e6), func(f float64) any { return f }), rapid.Map(rapid.Bool(), func(b bool) any { return b }),
			).Draw(t, "value")
		}
		document, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		var want, got any
		if err := json.Unmarshal(document, &want); err != nil {
			t.Fatal(err)
		}
		written, err := FromJSON(document)
		if err != nil {
			t.Fatalf("%s: %v", document, err)
		}
		if err := old.Unmarshal(written, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s is written as\n%s, which reads as %v, %v", document, written, got, err)
		}
	})
}
