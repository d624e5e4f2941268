package cli

import (
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionComesFromTheLinkerOrTheBuildInformation(t *testing.T) {
	stamped := &debug.BuildInfo{Main: debug.Module{Version: "v1.2.3"}, Settings: []debug.BuildSetting{
		{Key: "vcs.revision", Value: "0123456789abcdef0123"}, {Key: "vcs.time", Value: "2026-01-02T03:04:05Z"},
	}}
	for name, tt := range map[string]struct {
		linked Build
		info   *debug.BuildInfo
		want   string
	}{
		"nothing":           {Build{}, &debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}, "rollcall, go"},
		"go install":        {Build{}, &debug.BuildInfo{Main: debug.Module{Version: "v1.2.3"}}, "rollcall v1.2.3, go"},
		"build information": {Build{}, stamped, "rollcall v1.2.3, commit 0123456789ab of 2026-01-02T03:04:05Z, go"},
		"linker":            {Build{"v2", "fedcba", "today"}, stamped, "rollcall v2, commit fedcba of today, go"},
	} {
		version, commit, date = tt.linked.Version, tt.linked.Commit, tt.linked.Date
		if got := buildFromInfo(tt.info).String(); !strings.HasPrefix(got, tt.want) || !strings.Contains(got, runtime.Version()) {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
	version, commit, date = "", "", ""
}
