package docs

import "testing"

func TestSectionEndsAtTheNextHeadingOfItsLevelOrAbove(t *testing.T) {
	const (
		compose = "### With Compose\n```sh\n# A comment\n```\n"
		update  = "## Update\ntext\n" + compose
		back    = "## Update again\n### Limits\n"
		last    = "## Stop\n### Limits\ntext\n"
		page    = "# Title\n" + update + back + last
	)
	for heading, want := range map[string]string{"Update": update, "With Compose": compose, "Stop": last} {
		if got, err := sectionIn(page, heading); err != nil || got != want {
			t.Errorf("the section %q is %q, %v, want %q", heading, got, err, want)
		}
	}
	for _, heading := range []string{"Limits", "Compose", "A comment"} {
		if got, err := sectionIn(page, heading); err == nil {
			t.Errorf("the section %q is %q, want an error", heading, got)
		}
	}
}
