package yamlfile

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

const ofServices = "services, such as envoy-1: [payments]"

// lists returns what is in a file, as NAME=TEXT,TEXT with spaces between.
func lists(file string) (string, error) {
	list, err := Lists([]byte(file), ofServices)
	said := make([]string, len(list))
	for i, l := range list {
		texts := make([]string, len(l.Items))
		for j, text := range l.Items {
			texts[j] = text.Value
		}
		said[i] = l.Name.Value + "=" + strings.Join(texts, ",")
	}
	return strings.Join(said, " "), err
}

func TestTextsStayAsTheyAreWritten(t *testing.T) {
	for file, want := range map[string]string{
		"no: [yes, on, ~]\n007: [1.10, 0x1F, 1_000]\n1.10: [2026-01-02]\ny:\n": "no=yes,on,~ 007=1.10,0x1F,1_000 1.10=2026-01-02 y=",
		`{"a": ["b"], "c": []}`:                                           "a=b c=",
		"a: [b]#c\nd: ['e']#f":                                            "a=b d=e",
		"a: [# one\n  b,# two\n  c]":                                      "a=b,c",
		"a: &some [b]\nc: *some":                                          "a=b c=b",
		"<<: [{a: [b], c: [d]}, {c: [e], f: [g]}]\na: [h]":                "a=h c=d f=g",
		"a:\n\u00a0\u00a0-\u00a0b\n\u00a0 - c\u00a0\nd:\u00a0[e,\u00a0f]": "a=b,c d=e,f",
		"“a”: [«b», ‘c’, “d” or “e”]\n\"“f”\": [g]":                       "a=b,c,“d” or “e” “f”=g",
		"": "", "# nothing\n": "", "---\n": "", "a: [b]\n---\n# the end\n": "a=b",
	} {
		got, err := lists(file)
		if err != nil || got != want {
			t.Errorf("%q: %q, %v, want %q", file, got, err, want)
		}
	}
}

func TestMistakesAreExplained(t *testing.T) {
	var nested strings.Builder
	nested.WriteString("a0: &a0 [x]\n")
	for i := range 30 {
		nested.WriteString(fmt.Sprintf("a%d: &a%d [*a%d, *a%d]\n", i+1, i+1, i, i))
	}
	for file, want := range map[string]string{
		"a: [b]\nc: d":                 `line 2: "c" must be a list of services, such as envoy-1: [payments]`,
		"a: [{b: c}]":                  `line 1: "a" must be a list of services`,
		"\n- a":                        "line 2: want names with lists of services, such as envoy-1: [payments]",
		"a: []\n'a': []":               `line 2: "a" is given twice, first in line 1`,
		"x: []\na: [b,\n  c\nd: [e]":   "line 2: the list that begins with [ needs",
		"a: {b: c":                     "line 1: the mapping that begins with { needs",
		"a: []\nb:\n\t- c":             "line 3: the line is indented with a tab",
		"a: []\n\tb: []":               "line 2: the line is indented with a tab",
		"{\n\t\"a\": [\"b\"\n}":        "line 2: the list that begins with [ needs",
		"a: []\nb []\nc: []":           "line 2: want a colon and a space after a name",
		"a: b: c":                      "line 1: a colon is not expected here",
		"a: []\nb: ['c]\nd: []":        "line 2: the string that begins with a quotation mark",
		"a: [@b]":                      "line 1: a string that begins with @",
		"```yaml\na: [b]\n```":         "line 1: the line with ``` is a Markdown code fence",
		"a: [b]\n```":                  "line 2: the line with ``` is a Markdown code fence",
		"// all\n{\n\"a\": [\"b\"]\n}": "line 1: a comment begins with #",
		"// all\n{\"a\":[\"b\"]}":      "line 1: a comment begins with #",
		"a: [[::1]:9001]":              "line 1: an IPv6 address that begins with [",
		"a: [b]\n*: [c]":               "line 2: a string that begins with * must be quoted",
		"a: [b]\nc: [*]":               "line 2: a string that begins with * must be quoted",
		"a: [b]\nc: [*.example.org]":   "line 2: a string that begins with * must be quoted",
		"a: []\nb: {{ services }}":     "line 2: a key must be a string: {{ }} suggests an unrendered template",
		"a: []\n: [b]":                 "line 2: there is no name before the colon",
		"a: []\nb: \x07":               "line 2: control characters",
		"a: []\nb: [gr\xfcn]":          "line 2: byte 0xfc is not UTF-8",
		"a: &x [*x]":                   "line 1: the value &x contains itself",
		"a: &x {<<: *x}":               "line 1: the value &x contains itself",
		"<<: [a]":                      "line 1: << requires a mapping",
		nested.String():                "line 21: the file has more than 4194304 values",
	} {
		if got, err := lists(file); err == nil || got != "" || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%.100q: %q, %v, want %q", file, got, err, want)
		}
	}
}

// Earlier releases read past them.
func TestValuesThatStandForNothingAreLeftOutWithAMistake(t *testing.T) {
	for _, text := range []string{"a: ['*', !b]", "a: ['*', b:]"} {
		got, err := lists("x: []\n" + text)
		if got != "x= a=*" || !reload.Usable(err) || err == nil || !strings.HasPrefix(err.Error(), `line 2: "a" has a value with a !`) {
			t.Errorf("%s: %q, %v", text, got, err)
		}
	}
}

// Earlier releases ignored all documents of a policy but the first.
func TestTheFirstOfSeveralDocumentsIsReturnedToo(t *testing.T) {
	for _, second := range []string{"c: [d]", "c: [d", "c: *d"} {
		got, err := lists("a: [b]\n---\n" + second + "\n")
		if got != "a=b" || !errors.Is(err, ErrMultipleDocuments) || !strings.HasPrefix(err.Error(), "line 3: "+ErrMultipleDocuments.Error()) {
			t.Errorf("%s: %q, %v", second, got, err)
		}
	}
}

func TestANumberStaysOneWithAHardSpace(t *testing.T) {
	root, err := Parse([]byte("a: 5\u00a0"))
	if err != nil || root.Content[1].Value != "5" || root.Content[1].ShortTag() != "!!int" {
		t.Errorf("%+v, %v", root, err)
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"a: [b]", `{"a":["*"]}`, "a: &x [b]\n<<: [{c: *x}]", "“a”:\u00a0b", "a: [b\n---\n", "\t"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		if root, err := Parse(file); err == nil && root.Kind != yaml.MappingNode && root.Kind != yaml.SequenceNode && root.Kind != yaml.ScalarNode {
			t.Errorf("%q has %+v", file, root)
		}
		_, _ = Lists(file, ofServices)
	})
}

// Earlier releases read the object with which a policy begins, whatever followed.
func TestWhatFollowsAnObjectIsAMistakeAndTheObjectCounts(t *testing.T) {
	for _, text := range []string{`{"a":"b"} x`, "{\"a\":\"b\"}\n}", `{"a":"b"}{"a":"c"}`} {
		root, err := Parse([]byte(text))
		if !errors.Is(err, ErrMultipleDocuments) || !reload.Usable(err) || root == nil || len(root.Content) != 2 || root.Content[1].Value != "b" {
			t.Errorf("%s: %+v, %v", text, root, err)
		}
	}
}
