package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func TestAFileReadAgainChangesTheLevelOfLogsAlone(t *testing.T) {
	path := filepath.Join(t.TempDir(), "eds.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("near: zone")
	args := []string{"eds", "--config", path}
	c, err := cli.Parse(newRoot(), args)
	if err != nil {
		t.Fatal(err)
	}
	level := func() string { return c.Flags().Lookup("log-level").Value.String() }
	for _, step := range []struct{ text, want string }{
		{"near: off\nlog-level: debug", "DEBUG"},
		{"log-level: loud", "DEBUG"},
		{"near: zone", "INFO"},
	} {
		write(step.text)
		reloadFlags(c, new(cli.LogFlags), args)
		if near := c.Flags().Lookup("near").Value.String(); level() != step.want || near != "zone" {
			t.Errorf("after %q: level %s, near %s", step.text, level(), near)
		}
	}
	write("near: off\nguard: 0.1")
	again, err := cli.Parse(newRoot(), args)
	if err != nil {
		t.Fatal(err)
	}
	if differ := changedFlags(c.Flags(), again.Flags()); !slices.Equal(differ, []string{"guard", "near"}) {
		t.Errorf("%v differ", differ)
	}
}
