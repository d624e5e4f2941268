package fleet_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// After a change to the definitions of the settings, run this test with -update to regenerate the lists.
func TestEveryHTTPSettingAppearsInTheAPISpecWebConsoleAndDocs(t *testing.T) {
	property := func(schema string) func(fleet.HTTPSetting) string {
		return func(s fleet.HTTPSetting) string {
			return fmt.Sprintf("        %s: { $ref: \"#/components/schemas/%s\" }\n", s.Name, schema)
		}
	}
	const inputs = `(?m)(^ {8}\w+: \{ \$ref: "#/components/schemas/SettingInput" \}\n)+`
	for _, list := range []struct {
		path    string
		pattern string // Matches each whole list in the file. The group "next" matches text after the list, which is kept.
		item    func(fleet.HTTPSetting) string
	}{
		{"../eds/internal/api/openapi.yaml", inputs + `(?P<next> {8}(expires_in|reason|instance):)`, property("SettingInput")},
		{"../eds/internal/api/openapi.yaml", `(?m)(^ {8}\w+: \{ \$ref: "#/components/schemas/SettingValue" \}\n)+`, property("SettingValue")},
		{"../eds/internal/api/console/site/lib/httpsettings.js", `(?m)(^  \{ name: .*\n)+`, func(s fleet.HTTPSetting) string {
			help := strings.ReplaceAll(s.Help, "'", "’")
			return fmt.Sprintf("  { name: '%s', hasLines: %t, help: '%s' },\n", s.Name, s.Separator() == "\n", help)
		}},
		{"../docs/routes.md", "(?m)(^\\| `--[a-z-]+` \\| `(false|off)` \\|.*\n)+", func(s fleet.HTTPSetting) string {
			return fmt.Sprintf("| `--%s` | `%s` | %s%s |\n", s.Flag(), s.Default(), strings.ToUpper(s.Help[:1]), s.Help[1:])
		}},
		{"../docs/containers.md", "`rollcall.strip-prefix`(, `rollcall.[a-z-]+`)+", func(s fleet.HTTPSetting) string {
			return ", `rollcall." + s.Flag() + "`"
		}},
	} {
		var items strings.Builder
		for _, setting := range fleet.AllHTTPSettings() {
			items.WriteString(list.item(setting))
		}
		text, err := os.ReadFile(list.path)
		if err != nil {
			t.Fatal(err)
		}
		pattern := regexp.MustCompile(list.pattern)
		if !pattern.Match(text) {
			t.Errorf("%s has no list that matches %s", list.path, pattern)
		}
		template := strings.ReplaceAll(strings.TrimPrefix(items.String(), ", "), "$", "$$") + "${next}"
		golden.Check(t, list.path, pattern.ReplaceAllString(string(text), template))
	}
}
