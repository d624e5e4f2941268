package cli

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestKeywordsInFlagsAndFilesMayHaveAnyLetterCase(t *testing.T) {
	got, _, err := configure(t, "near: OFF\n")
	if err != nil || got.near != "off" {
		t.Errorf("near from a file is %q: %v", got.near, err)
	}
	var output, lifetime, containers string
	var yes bool
	c := &cobra.Command{Use: "show", RunE: func(*cobra.Command, []string) error { return nil }}
	c.Flags().StringVar(&output, "output", "table", "")
	c.Flags().StringVar(&lifetime, "for", "", "")
	c.Flags().StringVar(&containers, "containers", "", "")
	c.Flags().BoolVar(&yes, "yes", false, "")
	root := Root(c)
	root.SetArgs([]string{"show", "--output", "JSON", "--for", "Forever", "--containers", "/Run/None", "--yes=tRUE"})
	if err := root.Execute(); err != nil || output != "json" || lifetime != "forever" || containers != "/Run/None" || !yes {
		t.Errorf("the flags are %q, %q, %q and %t: %v", output, lifetime, containers, yes, err)
	}
}
