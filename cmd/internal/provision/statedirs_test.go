package provision

import (
	"strings"
	"testing"
)

func TestInitOffersToDeleteOnlyDirectoriesThatItCreated(t *testing.T) {
	const data, envoy = "'/var/lib/rollcall'", "'/var/lib/rollcall-envoy'"
	for name, tt := range map[string]struct{ dataDir, oldFile, deleted, listed string }{
		"empty machine":   {defaultDataDir, "/etc/hosts", data + " " + envoy, ""},
		"older data":      {defaultDataDir, defaultDataDir + "/backup", envoy, data},
		"older site keys": {defaultDataDir, envoyStateDir + "/key", data, envoy},
		"user's own":      {"/srv/Ann's data", "/etc/hosts", envoy, `'/srv/Ann'\''s data'`},
	} {
		m := emptyMachine()
		p, err := decide(Request{}, m)
		if err != nil {
			t.Fatal(err)
		}
		m.eds = fileWith(t, "data-dir: "+tt.dataDir+"\n")
		m.existingDirs = existingStateDirs(rootWith(t, map[string]string{tt.oldFile: ""}))
		var printed strings.Builder
		printResult(&printed, p, m)
		out := printed.String()
		if strings.Count(out, "rm -rf") != 1 || !strings.Contains(out, "rm -rf "+tt.deleted+"\n") {
			t.Errorf("%s: want an offer to delete only %s, got\n%s", name, tt.deleted, out)
		}
		if isListed := strings.Contains(out, "files out of "+tt.listed); isListed != (tt.listed != "") {
			t.Errorf("%s: want %q to be left to the user, got\n%s", name, tt.listed, out)
		}
	}
}
