package machinedir

import (
	"encoding/json"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

const written = `# Written by rollcall join.
name: "web-1"
role: "upstream"
fleet: "shop#1"
address: "fd00::7"
join: ["10.0.0.5:7946","10.0.0.6:7946"]
eds-pub: "eds.pub"
server: ["https://10.0.0.5:8080"]
`

func parse(file string) (Settings, error) { return parseSettings([]byte(file)) }

func TestSettingsAreTheSameHoweverTheFileIsSaved(t *testing.T) {
	want := Settings{
		Role: "upstream", Fleet: "shop#1", Address: netip.MustParseAddr("fd00::7"), HasEDSKeys: true,
		Seeds: []string{"10.0.0.5:7946", "10.0.0.6:7946"}, Servers: []string{"https://10.0.0.5:8080"},
	}
	for name, file := range map[string]string{
		"as written":             written,
		"comments":               "  # Büro: 2\n" + strings.ReplaceAll(written, "\n", " # \"a\": [b]\n\n"),
		"a document marker":      "---\n" + written,
		"spaces in a list":       strings.ReplaceAll(written, `","`, `", "`),
		"a later release's name": written + "new-setting: {\"a\": 1}\n",
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := parse(file); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, %v, want %+v", got, err, want)
			}
			textfiletest.Check(t, file, parse)
		})
	}
}

func TestOtherYAMLIsRejectedWithItsLineAndARemedy(t *testing.T) {
	for _, tt := range []struct{ old, new, want string }{
		{`"upstream"`, `upstream`, `line 3: want role: "VALUE", in double quotes`},
		{`"upstream"`, `"upstream" "eds"`, `line 3: want role:`},
		{`role:`, `"role":`, `line 3: want a setting at the start of the line`},
		{`fleet:`, `  fleet:`, `line 4: want a setting at the start of the line`},
		{`fleet:`, `role:`, `line 4: role is set twice`},
		{`"fd00::7"`, `"web-1"`, `line 5: want address: "IP-ADDRESS"`},
		{`["10.0.0.5:7946",`, "[\n", `line 6: want join: ["FIRST","SECOND"]`},
		{`["https://10.0.0.5:8080"]`, "\n  - https://10.0.0.5:8080", `line 8: want server:`},
		{`server:`, `# server:`, `role or server is missing`},
		{written, "", `role or server is missing`},
	} {
		dir := Dir(t.TempDir())
		if err := os.WriteFile(dir.Path(SettingsFile), []byte(strings.Replace(written, tt.old, tt.new, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := dir.Settings()
		for _, want := range []string{dir.Path(SettingsFile), tt.want, "run `rollcall join`"} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("with %q: got %v, want an error with %q", tt.new, err, want)
			}
		}
	}
}

func FuzzSettings(f *testing.F) {
	f.Add(written, "shop")
	f.Add("\ufeffrole: \"eds\"\r\nserver: [\"a\"] # b\r\n", `a" # b: \`)
	f.Fuzz(func(t *testing.T, file, fleet string) {
		if s, err := parse(file); err == nil && (s.Role == "" || len(s.Servers) == 0) {
			t.Errorf("incomplete settings were accepted: %+v", s)
		}
		fleet = strings.ToValidUTF8(fleet, "")
		quoted, err := json.Marshal(fleet)
		if err != nil {
			t.Fatal(err)
		}
		if s, err := parse(strings.Replace(written, `"shop#1"`, string(quoted), 1)); err != nil || s.Fleet != fleet {
			t.Errorf("the fleet %q is read as %q, %v", fleet, s.Fleet, err)
		}
	})
}
