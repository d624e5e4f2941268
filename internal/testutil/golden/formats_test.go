package golden

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type sampleBase struct {
	Addr netip.Addr `json:"addr,omitzero"`
}

type sample struct {
	sampleBase
	Name   string          `json:"Name"`
	Labels map[string]bool `json:"labels,omitempty"`
	Local  string          `json:"-"`
}

const sampleLines = `{"addr":"192.0.2.1","Name":"name","labels":{"key":true}}` + "\n" + `{"Name":""}` + "\n"

// formatsFailure returns the last failure that Formats reports for a golden file with the given content.
func formatsFailure(t *testing.T, content string, codec Codec, value any) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	r := &recorder{TB: t}
	Formats(r, path, codec, value)
	return r.said
}

func TestFormatsEncodesAFullAndAZeroValue(t *testing.T) {
	if failure := formatsFailure(t, sampleLines, JSON, sample{}); failure != "" {
		t.Error(failure)
	}
}

func TestFormatsAcceptsRenamedGoFields(t *testing.T) {
	type renamed struct {
		sampleBase
		Title string          `json:"Name"`
		Flags map[string]bool `json:"labels,omitempty"`
	}
	if failure := formatsFailure(t, sampleLines, JSON, renamed{}); failure != "" {
		t.Error(failure)
	}
}

func TestFormatsReportsANewOptionalField(t *testing.T) {
	type extended struct {
		sample
		Added bool `json:"added,omitempty"`
	}
	if failure := formatsFailure(t, sampleLines, JSON, extended{}); !strings.Contains(failure, `"added":true`) {
		t.Errorf("failure = %q, want it to show the new field", failure)
	}
}

func TestFormatsReportsADecoderThatLosesData(t *testing.T) {
	lossy := Codec{Marshal: json.Marshal, Unmarshal: func([]byte, any) error { return nil }}
	if failure := formatsFailure(t, sampleLines, lossy, sample{}); !strings.Contains(failure, "changes when it is decoded") {
		t.Errorf("failure = %q, want it to report the round trip", failure)
	}
}

func TestFormatsReportsAFieldWithoutAnExplicitName(t *testing.T) {
	type item struct {
		Enabled bool `json:",omitempty"`
	}
	type list struct {
		Items []*item `json:"items"`
	}
	const lines = `{"items":[{"Enabled":true}]}` + "\n" + `{"items":null}` + "\n"
	if failure := formatsFailure(t, lines, JSON, list{}); !strings.Contains(failure, "item.Enabled has no name") {
		t.Errorf("failure = %q, want it to report item.Enabled", failure)
	}
}
