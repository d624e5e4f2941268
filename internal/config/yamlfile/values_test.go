package yamlfile

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// scalars returns the keys and values below n, in the order of the file.
func scalars(n *yaml.Node) (all []string) {
	if n.Kind == yaml.ScalarNode {
		return []string{n.Value}
	}
	for _, v := range n.Content {
		all = append(all, scalars(v)...)
	}
	return all
}

func wantScalars(t *testing.T, file string, want ...string) {
	t.Helper()
	root, err := Parse([]byte(file))
	if err != nil {
		t.Fatalf("%.2000q: %v", file, err)
	}
	if got := scalars(root); !slices.Equal(got, want) {
		t.Fatalf("%.2000q:\n got %.200q\nwant %.200q", file, got, want)
	}
}

// randomText returns text that begins and ends with a letter, and has the given pieces in between.
func randomText(random *rand.Rand, pieces ...string) string {
	var text strings.Builder
	for range random.IntN(8) {
		text.WriteString(pieces[random.IntN(len(pieces))])
	}
	return "x" + text.String() + "y"
}

func TestCommentsAndSpecialCharactersChangeNoOtherValue(t *testing.T) {
	special := []string{`"#`, `'#`, "]#", "}#", ",#", "[#", ",\u00a0", "{\u00a0 ", "\u00a0", "é", "\U0001F680", "\t", "- ", `\`}
	anywhere := slices.Concat(special, []string{": ", ":\u00a0", " #", ",\u00a0#"})
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
		space := func() string { return " " }
		if seed%2 == 1 { // The file was copied from a web page.
			space = func() string { return pick(" ", "\u00a0") }
		}
		comment := func(gaps ...string) string { return pick("", pick(gaps...)+"#"+randomText(random, anywhere...)) }
		file, want := "top:\n", []string{"top"}
		for i := range 1 + random.IntN(8) {
			key, value := "k"+strconv.Itoa(i), randomText(random, anywhere...)
			var written string
			switch random.IntN(6) {
			case 0:
				value = "x" + randomText(random, special...)
				written = value + comment(" ")
			case 1:
				written = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(value) + `"` + comment("", " ")
			case 2:
				written = "'" + strings.ReplaceAll(value, "'", "''") + "'" + comment("", " ")
			case 3:
				written = "|-" + comment(" ") + "\n" + space() + space() + space() + value
			case 4:
				written = "[" + comment("", " ") + "\n   " + strconv.Quote(value) + "," + space() + "]" + comment("", " ")
			case 5:
				written = "\n  -" + space() + strconv.Quote(value) + comment("", " ")
			}
			file += space() + space() + key + ":" + space() + written + "\n"
			want = append(want, key, value)
		}
		wantScalars(t, file, want...)
	}
}

func TestNonBreakingSpacesInValuesStay(t *testing.T) {
	wantScalars(t, "a: |\n  \u00a0b:\u00a0c\nd: 10\u00a0ms,\u00a0#1\n", "a", "\u00a0b:\u00a0c\n", "d", "10\u00a0ms,\u00a0#1")
	wantScalars(t, "a: see:\u00a0this\n", "a", "see:\u00a0this")
}

// A list may follow this colon after a space, but not after a tab.
func TestNonBreakingSpaceThatCannotBeRepairedIsAnError(t *testing.T) {
	if root, err := Parse([]byte("? a\n:\u00a0- b\n")); err == nil {
		t.Errorf("got %q, want an error", scalars(root))
	}
}

func TestALineOfNonBreakingSpacesIsEmpty(t *testing.T) {
	wantScalars(t, "a: b\n \u00a0\nc: d\n\u00a0\n", "a", "b", "c", "d")
	wantScalars(t, "a: b\n \u00a0# a comment\n", "a", "b")
}

func TestEveryLineMayHaveACommentWithoutASpace(t *testing.T) {
	var file strings.Builder
	var want []string
	for i := range 200 {
		fmt.Fprintf(&file, "envoy-%d: [é]# ü\n", i)
		want = append(want, fmt.Sprint("envoy-", i), "é")
	}
	wantScalars(t, file.String(), want...)
}

func TestTooManyCommentsWithoutASpaceAreExplained(t *testing.T) {
	file := "# " + strings.Repeat("x", 1<<20) + "\na:\n" + strings.Repeat("- [b]#c\n", 100)
	if _, err := Parse([]byte(file)); err == nil || !strings.HasSuffix(err.Error(), "a comment needs a space before its #") {
		t.Error(err)
	}
}

func TestValidJSONIsReadAsJSON(t *testing.T) {
	long := strings.Repeat("k", 2000)
	for file, want := range map[string][]string{
		`{"a": "\ud83d\ude80 \\ud83d \/"}`:         {"a", "\U0001F680 \\ud83d /"},
		"{\"a\"\n:\n1e3, \"b\":[true,null,-0.10]}": {"a", "1e3", "b", "true", "null", "-0.10"},
		"\t{\"a\": \"\x7f\u0080\uffff\"}\t\n":      {"a", "\x7f\u0080\uffff"},
		"{\"a\": \"b \u2028 c\u0085d:\u00a0e\"}":   {"a", "b \u2028 c\u0085d:\u00a0e"},
		`{"` + long + `": 1, "<<": "“b”"}`:         {long, "1", "<<", "“b”"},
	} {
		if !json.Valid([]byte(file)) {
			t.Fatalf("%q is not JSON", file)
		}
		wantScalars(t, file, want...)
	}
}

func TestJSONValuesHaveTheirLinesAndTypes(t *testing.T) {
	root, err := Parse([]byte("\n{\n\"a\": [\n1,\n\"2\", 0.5,\n\nnull, false]}"))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, n := range slices.Concat([]*yaml.Node{root}, root.Content, root.Content[1].Content) {
		got = append(got, fmt.Sprint(n.Line, n.ShortTag()))
	}
	if want := "2!!map 3!!str 3!!seq 4!!int 5!!str 5!!float 7!!null 7!!bool"; strings.Join(got, " ") != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnUnquotedIPv6AddressIsAcceptedOrExplained(t *testing.T) {
	for _, address := range []string{"[::]:10000", "[fd00::7]:7946", "[fe80::1%eth0]:80", "::1", "fd00::/8", "fd00::", "::"} {
		for _, form := range []string{"a: %s", "a: [%s]", "a: [b, %s]", "a:\n  - %s", "a:\n  %s: b", "a: {b: %s}"} {
			file := fmt.Sprintf(form, address) + "\n"
			root, err := Parse([]byte(file))
			if err != nil && !strings.Contains(err.Error(), "quot") {
				t.Errorf("%q: %v", file, err)
			}
			if err == nil && !slices.Contains(scalars(root), address) {
				t.Errorf("%q is read as %q", file, scalars(root))
			}
		}
	}
}
