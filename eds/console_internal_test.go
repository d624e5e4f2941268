package eds

import (
	"crypto/tls"
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
)

func TestLogSaysHowToOpenTheConsole(t *testing.T) {
	ownCertificate := accessControl{httpTLS: &tls.Config{}}
	fleetCA := accessControl{httpTLS: &tls.Config{}, verifier: &joinserver.CertVerifier{}}
	for _, c := range []struct {
		addr   string
		access accessControl
		want   string
	}{
		{"127.0.0.1:8080", accessControl{}, "[url http://127.0.0.1:8080/]"},
		{"[::]:8080", accessControl{}, "[url http://localhost:8080/]"},
		{"10.0.0.5:8080", ownCertificate, "[url https://10.0.0.5:8080/]"},
		{"10.0.0.5:8080", fleetCA, "[url https://10.0.0.5:8080/ open_with rollcall console]"},
	} {
		if got := fmt.Sprint(consoleAttrs(c.addr, c.access)); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
