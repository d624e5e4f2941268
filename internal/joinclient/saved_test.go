package joinclient_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

// Editors and templates may have had the folder in their hands.
func TestMachineRenewsHoweverItsFilesAreSaved(t *testing.T) {
	s := newServer(t)
	s.Backdate(31 * 24 * time.Hour) // each renewal brings a certificate
	f := joinedTo(t, s)
	clean := make(map[string]string)
	for _, name := range files(t, f) {
		b, err := os.ReadFile(filepath.Join(string(f), name))
		if err != nil {
			t.Fatal(err)
		}
		clean[name] = string(b)
	}
	for variant := range textfiletest.Variants("") {
		for name, text := range clean {
			if err := os.WriteFile(filepath.Join(string(f), name), []byte(textfiletest.Variants(text)[variant]), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		before := requestCount(s)
		_, err := f.Renew(t.Context())
		if requests, _ := s.Requests(); err != nil || requests[before].CSR == "" {
			t.Errorf("%s: it has no new certificate: %v", variant, err)
		}
	}
}
