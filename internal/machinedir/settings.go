package machinedir

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
)

// Settings holds the part of SettingsFile that the libraries need.
type Settings struct {
	Role       string
	Fleet      string
	Address    netip.Addr
	Seeds      []string // The EDS servers' gossip addresses. Empty if the role has no gossip keys.
	Servers    []string // The URLs of the EDS servers' APIs.
	HasEDSKeys bool     // Whether EDSPublicKeyFile applies.
}

// Settings reads SettingsFile.
func (d Dir) Settings() (Settings, error) {
	file, err := d.Read(SettingsFile)
	if err != nil {
		return Settings{}, fmt.Errorf("read this machine's fleet settings: %w", err)
	}
	s, err := parseSettings(file)
	if err != nil {
		return Settings{}, fmt.Errorf("%s: %w: correct the file, or run `rollcall join` to write it again",
			d.Path(SettingsFile), err)
	}
	return s, nil
}

// parseSettings reads the subset of YAML that rollcall writes: a name and a JSON value on each line. It also accepts
// comments, blank lines and any editor's encoding. It rejects all other YAML, because a full parser would add a module
// and a megabyte to every application.
//
// Unknown names are ignored, because an application may be older than the machine's rollcall.
func parseSettings(file []byte) (Settings, error) {
	text, err := textfile.Decode(file)
	if err != nil {
		return Settings{}, err
	}
	var (
		s          Settings
		edsKeyFile string
	)
	targets := map[string]any{
		"role": &s.Role, "fleet": &s.Fleet, "address": &s.Address, "join": &s.Seeds, "server": &s.Servers,
		"eds-pub": &edsKeyFile,
	}
	seen := make(map[string]bool)
	for i, line := range strings.Split(string(text), "\n") {
		if isBlankOrComment(line) || strings.TrimSpace(line) == "---" {
			continue
		}
		name, value, hasColon := strings.Cut(line, ":")
		switch {
		case !hasColon || !isName(name):
			err = errors.New(`want a setting at the start of the line, such as role: "upstream"`)
		case seen[name]:
			err = fmt.Errorf("%s is set twice", name)
		case targets[name] != nil && !decodeValue(value, targets[name]):
			err = fmt.Errorf("want %s: %s, in double quotes and on one line", name, exampleOf(targets[name]))
		}
		if err != nil {
			return Settings{}, &textfile.LineError{Line: i + 1, Err: err}
		}
		seen[name] = true
	}
	if s.Role == "" || len(s.Servers) == 0 {
		return Settings{}, errors.New("role or server is missing")
	}
	s.HasEDSKeys = edsKeyFile != ""
	return s, nil
}

func isBlankOrComment(text string) bool {
	text = strings.TrimSpace(text)
	return text == "" || text[0] == '#'
}

func isName(text string) bool {
	return text != "" && strings.Trim(text, "abcdefghijklmnopqrstuvwxyz0123456789-_") == ""
}

// decodeValue stores a JSON value in target. It reports whether text has such a value, followed by at most a comment.
func decodeValue(text string, target any) bool {
	// Text that was pasted from a web page can have non-breaking spaces between the items of a list.
	for _, text := range []string{strings.TrimSpace(text), strings.ReplaceAll(text, "\u00a0", " ")} {
		decoder := json.NewDecoder(strings.NewReader(text))
		if decoder.Decode(target) == nil {
			return isBlankOrComment(text[decoder.InputOffset():])
		}
	}
	return false
}

func exampleOf(target any) string {
	switch target.(type) {
	case *[]string:
		return `["FIRST","SECOND"]`
	case *netip.Addr:
		return `"IP-ADDRESS"`
	default:
		return `"VALUE"`
	}
}
