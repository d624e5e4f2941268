package localfleet

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestServerThatCouldContactARealCAIsNotStarted(t *testing.T) {
	for line, isAllowed := range map[string]bool{
		"eds --ip 127.0.0.1": true,
		"eds --auto-https --acme-directory https://127.0.0.1:14000/dir": true,
		"eds --auto-https --acme-directory=https://10.77.0.1:14000/dir": true,
		"eds --auto-https":             false,
		"ROLLCALL_AUTO_HTTPS=true eds": false,
		"eds --auto-https --acme-directory https://ca.example.org/dir":                             false,
		"eds --auto-https --acme-directory https://127.0.0.1/ --acme-directory https://192.0.2.1/": false,
	} {
		p, err := Start(Command{Name: "server", Path: "true", Args: strings.Fields(line), LogFile: filepath.Join(t.TempDir(), "log")})
		if err == nil {
			p.Kill()
		}
		if (err == nil) != isAllowed {
			t.Errorf("starting %q returns %v", line, err)
		}
	}
}
