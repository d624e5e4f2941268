package cli

import (
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
)

func TestReleaseIsTheNewestHeadingOfTheChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if heading := regexp.MustCompile(`(?m)^## \S+`).Find(changelog); string(heading) != "## "+release {
		t.Errorf("the newest heading of CHANGELOG.md is %q, but release in version.go is %s", heading, release)
	}
}

func TestEveryWayOfBuildingReportsAVersion(t *testing.T) {
	t.Cleanup(func() { version, commit, date = "", "", "" })
	module := func(version string) *debug.BuildInfo { return &debug.BuildInfo{Main: debug.Module{Version: version}} }
	checkout := func(moduleVersion, modified string) *debug.BuildInfo {
		info := module(moduleVersion)
		info.Settings = []debug.BuildSetting{
			{Key: "vcs.revision", Value: "0123456789abcdef0123"},
			{Key: "vcs.time", Value: "2026-01-02T03:04:05Z"},
			{Key: "vcs.modified", Value: modified},
		}
		return info
	}
	const (
		untagged = "v0.0.0-20260102030405-0123456789ab"
		afterTag = "v0.4.1-0.20260102030405-0123456789ab"
		stamp    = ", commit 0123456789ab of 2026-01-02T03:04:05Z"
	)
	for name, tt := range map[string]struct {
		linked Build
		info   *debug.BuildInfo
		want   string
	}{
		"no build information":    {Build{}, module(""), release},
		"a tree without .git":     {Build{}, module("(devel)"), release},
		"go install of a commit":  {Build{}, module(untagged), release + "+01234567, commit 0123456789ab"},
		"go install after a tag":  {Build{}, module(afterTag), release + "+01234567, commit 0123456789ab"},
		"go install of a tag":     {Build{}, module("v1.2.3-rc.1"), "1.2.3-rc.1"},
		"go build":                {Build{}, checkout(untagged, "false"), release + "+01234567" + stamp},
		"go build of a tag":       {Build{}, checkout("v"+release, "false"), release + "+01234567" + stamp},
		"go build with changes":   {Build{}, checkout(untagged+"+dirty", "true"), release + "+01234567.dirty" + stamp},
		"make build":              {Build{"", "fedcba", "today"}, module("(devel)"), release + "+fedcba, commit fedcba of today"},
		"make build with changes": {Build{"", "fedcba-dirty", ""}, module("(devel)"), release + "+fedcba.dirty, commit fedcba"},
		"make build VERSION=v2":   {Build{"v2", "fedcba", "today"}, checkout(untagged, "true"), "v2, commit fedcba of today"},
	} {
		version, commit, date = tt.linked.Version, tt.linked.Commit, tt.linked.Date
		want := "rollcall " + tt.want + ", " + runtime.Version()
		if got := buildFromInfo(tt.info).String(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}
