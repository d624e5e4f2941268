package cli

import "testing"

func TestFlagDescriptionsAreWrappedButExamplesAreNot(t *testing.T) {
	const (
		examples = "  rollcall set shop \\\n      --sticky   # an example that is longer than the terminal is wide"
		head     = "Usage:\n  rollcall set\n\nExamples:\n" + examples + "\n\nFlags:\n"
		flag     = "  -H, --headers header   set the site's headers, such as 'X-Frame-Options: DENY', or none\n"
	)
	for width, want := range map[int]string{
		0:   flag,
		100: flag,
		76: "  -H, --headers header   set the site's headers, such as\n" +
			"                         'X-Frame-Options: DENY', or none\n",
		40: "  -H, --headers header\n          set the site's headers, such\n          as 'X-Frame-Options: DENY', or\n          none\n",
	} {
		if got := wrapFlags(head+flag, examples, width); got != head+want {
			t.Errorf("at %d columns, the usage is\n%s", width, got)
		}
	}
}
