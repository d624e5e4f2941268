package machinedir_test

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/joinclient/jointest"
	"github.com/rollcall-fleet/rollcall/internal/machinedir"
)

func TestReaderAgreesWithWhatJoinWrites(t *testing.T) {
	server := jointest.Start(t, jointest.NewAuthority(t), jointest.Loopback)
	dir, public := machinedir.Dir(t.TempDir()), netip.MustParseAddr("203.0.113.7")
	_, err := joinclient.Dir(dir).Join(t.Context(), joinclient.Options{
		Server: server.Addr, Token: server.CA.Token(), PublicIP: public, Location: joinclient.Location{Region: "eu", Zone: "eu-1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := machinedir.Settings{
		Role: "upstream", Fleet: "shop", Address: netip.MustParseAddr("127.0.0.1"), HasEDSKeys: true,
		Seeds: []string{"127.0.0.1:7946"}, Servers: []string{server.URL},
	}
	if got, err := dir.Settings(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	if got, err := dir.Location(); err != nil || got != (machinedir.Location{Region: "eu", Zone: "eu-1"}) {
		t.Errorf("the location is %+v, %v", got, err)
	}
	if got, err := dir.PublicIP(); err != nil || got != public {
		t.Errorf("the public address is %v, %v", got, err)
	}

	// The remedy in the error works for a file that only the commands can read.
	file, err := dir.Read(machinedir.SettingsFile)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir.Path(machinedir.SettingsFile), []byte(strings.ReplaceAll(string(file), `"`, `'`)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := dir.Settings(); err == nil {
		t.Error("single quotes were accepted")
	}
	if _, err := joinclient.Dir(dir).Renew(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, err := dir.Settings(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("after a renewal, got %+v, %v, want %+v", got, err, want)
	}
}

func TestCommandsAndLibrariesReadAnEditedLocationAlike(t *testing.T) {
	dir, want := machinedir.Dir(t.TempDir()), machinedir.Location{Zone: "eu-1"}
	if err := os.WriteFile(dir.Path(machinedir.LocationFile), []byte("\ufeff{\"zone\": \"eu-1\"}\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := dir.Location(); err != nil || got != want {
		t.Errorf("a library reads %+v, %v", got, err)
	}
	if got, err := joinclient.Dir(dir).Location(); err != nil || got != joinclient.Location(want) {
		t.Errorf("a command reads %+v, %v", got, err)
	}
}

func TestOnlyAnUnreadableDirectoryCausesAWarning(t *testing.T) {
	// Permissions do not stop root, but nobody can look into a link that points to itself.
	unreadable := filepath.Join(t.TempDir(), "loop")
	if err := os.Symlink(unreadable, unreadable); err != nil {
		t.Fatal(err)
	}
	for value, warns := range map[string]bool{unreadable: true, t.TempDir(): false, machinedir.None: false} {
		t.Setenv("ROLLCALL_JOINED", value)
		var log strings.Builder
		_, isJoined := machinedir.FindJoined(slog.New(slog.NewTextHandler(&log, nil)))
		if isJoined || strings.Contains(log.String(), "the group rollcall") != warns {
			t.Errorf("%s: joined is %t, and the log has %q", value, isJoined, log.String())
		}
	}
}

func TestLocationThatIsNotTextIsRejected(t *testing.T) {
	dir := machinedir.Dir(t.TempDir())
	for _, file := range []string{"{\"zone\": \"k\xf6ln\"}", "{\x00}\x00"} {
		if err := os.WriteFile(dir.Path(machinedir.LocationFile), []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := dir.Location(); err == nil || !strings.Contains(err.Error(), "save it as UTF-8") {
			t.Errorf("%q is read as %+v, %v, want the advice to save it as UTF-8", file, got, err)
		}
	}
}
