package advice_test

import (
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/advice"
)

func TestFlagsAreAddedToCommandsAndNowhereElse(t *testing.T) {
	const text, prose = "to quote a reason: rollcall is slow", "to avoid that, edit the file"
	for want, command := range map[string]advice.Command{
		"route set '*' web --ca 'a b'":                       advice.New("route set", "*", "web"),
		"route set --for forever --ca 'a b' -- a.test -gone": advice.New("route set", "a.test", "-gone").Forever(),
		`set web '--headers=A: it'\''s -- ok' --ca 'a b'`:    advice.New("set", "web").With("--headers=A: it's -- ok"),
	} {
		gotText, lines := advice.ParseWarning(advice.Warning(text, command.To("fix it"), prose), []string{"--ca", "a b"})
		if gotText != text || !slices.Equal(lines, []string{"to fix it: rollcall " + want, prose}) {
			t.Errorf("got %q and %q, want the command %s", gotText, lines, want)
		}
	}
}
