package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// assertLocation fails the test unless a command line resolves to the location REGION/ZONE.
func assertLocation(t *testing.T, line, want string) {
	t.Helper()
	c, err := cli.Parse(newRoot(), strings.Fields(line))
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	if got := c.Flag("region").Value.String() + "/" + c.Flag("zone").Value.String(); got != want {
		t.Errorf("%s: the location is %s, want %s", line, got, want)
	}
}

// mustInvoke runs a command that must succeed, and returns its output.
func mustInvoke(t *testing.T, args ...string) string {
	t.Helper()
	output, err := invoke(t, args...)
	if err != nil {
		t.Fatalf("%v: %v", args, err)
	}
	return output
}

func TestJoinSavesTheLocationForAllCommandsThatRunOnTheMachine(t *testing.T) {
	s, _ := startInvitingServer(t)
	output := mustInvoke(t, "join", s.Addr, s.CA.Token(), "--region", "eu", "--zone", "a")
	if !strings.Contains(output, "Its location is region eu, zone a.") {
		t.Errorf("the output does not show the location:\n%s", output)
	}
	mustInvoke(t, "join") // A renewal keeps it.
	for _, line := range []string{
		"upstream", "run", "register", "agent", "envoy run", "envoy bootstrap", "grpc env", "grpc bootstrap",
	} {
		assertLocation(t, line, "eu/a")
	}
	for line, want := range map[string]string{
		"upstream --zone b":      "eu/b",
		"upstream --az b":        "eu/b",
		"upstream --region eu":   "eu/a",
		"upstream --region us":   "us/",
		"upstream --joined none": "/",
		"drain":                  "/", // Its flags select endpoints.
	} {
		assertLocation(t, line, want)
	}
}

func TestJoinedMachineChangesItsLocation(t *testing.T) {
	s, _ := startInvitingServer(t)
	mustInvoke(t, "join", s.Addr, s.CA.Token())
	assertLocation(t, "upstream", "/")
	for _, step := range []struct{ flags, want string }{
		{"--region eu --zone a", "eu/a"}, {"--zone b", "eu/b"}, {"--region us", "us/"}, {"--region= --zone=", "/"},
	} {
		mustInvoke(t, strings.Fields("join "+step.flags)...)
		assertLocation(t, "upstream", step.want)
	}
}

func TestLocationDoesNotOutliveTheMembership(t *testing.T) {
	s, dir := startInvitingServer(t)
	mustInvoke(t, "join", s.Addr, s.CA.Token(), "--region", "eu")
	mustInvoke(t, "leave")
	if left, _ := os.ReadDir(string(dir)); len(left) > 0 {
		t.Errorf("these files remain: %v", left)
	}
	if _, err := invoke(t, "join", "--region", "eu"); err == nil || !strings.Contains(err.Error(), "has not joined") {
		t.Errorf("setting the location of a machine that has left gives %v", err)
	}
}

func TestInvalidLocationDoesNotUseUpTheInvitation(t *testing.T) {
	s, _ := startInvitingServer(t)
	_, err := invoke(t, "join", s.Addr, s.CA.Token(), "--zone", "a\nb")
	if requests, _ := s.Requests(); err == nil || len(requests) > 0 {
		t.Errorf("the error is %v after %d requests, want an error before the first", err, len(requests))
	}
}

func TestDamagedLocationFileStopsNoCommand(t *testing.T) {
	dir := machineOf(t, "upstream")
	if err := os.WriteFile(filepath.Join(dir, "location.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	assertLocation(t, "upstream --zone b", "/b")
}

func TestZoneIsAcceptedWhereverAZIsAndAZWins(t *testing.T) {
	for _, command := range []string{"upstream", "run", "register", "agent"} {
		assertLocation(t, command+" --zone a", "/a")
		assertLocation(t, command+" --az b --zone a", "/b")
	}
	t.Setenv("ROLLCALL_ZONE", "a")
	t.Setenv("ROLLCALL_AZ", "b")
	assertLocation(t, "upstream", "/b")
	assertLocation(t, "envoy run", "/a")
	mustInvoke(t, "upstream", "--check", "-p", "0")
}

func TestAZInAFileOrAVariableSetsTheZone(t *testing.T) {
	config := filepath.Join(t.TempDir(), "web.yaml")
	if err := os.WriteFile(config, []byte("az: a\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	commands := []string{"upstream", "run", "register", "agent"}
	for _, command := range commands {
		assertLocation(t, command+" --config "+config, "/a")
	}
	t.Setenv("ROLLCALL_AZ", "b")
	for _, command := range commands {
		assertLocation(t, command, "/b")
	}
}

func TestHelpCompletionAndSuggestionsLeaveOutAZ(t *testing.T) {
	for _, command := range []string{"upstream", "run", "register", "agent", "doctor"} {
		_, typo := invoke(t, command, "--ay")
		if typo == nil {
			t.Fatalf("rollcall %s accepts --ay", command)
		}
		for _, text := range []string{mustInvoke(t, command, "--help"), mustInvoke(t, "__complete", command, "--a"), typo.Error()} {
			if strings.Contains(text, "--az") {
				t.Errorf("rollcall %s offers --az:\n%s", command, text)
			}
		}
	}
}
