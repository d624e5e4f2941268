package healthcheck

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestGRPCCheckDistinguishesATimeoutFromAFailure(t *testing.T) {
	for name, tt := range map[string]struct {
		code string // Empty means that the application never answers.
		want Outcome
	}{
		"no answer":        {"", TimedOut},
		"DeadlineExceeded": {"4", TimedOut},
		"Unavailable":      {"14", Failed},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			app := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				if tt.code == "" {
					giveUp()
					<-req.Context().Done()
				}
				w.Header().Set("Grpc-Status", tt.code)
				w.Header().Set("Grpc-Message", "secret")
			}))
			app.Config.Protocols = new(http.Protocols)
			app.Config.Protocols.SetUnencryptedHTTP2(true)
			app.Start()
			defer app.Close()
			spec := Spec{Protocol: GRPC, Port: netip.MustParseAddrPort(app.Listener.Addr().String()).Port(), Timeout: time.Minute}
			got := Runner{Dial: new(net.Dialer).DialContext}.Run(ctx, spec, "127.0.0.1")
			if got.Outcome != tt.want || strings.Contains(got.Output, "secret") {
				t.Errorf("got %+v, want %s and no secret", got, tt.want)
			}
		})
	}
}

func TestGRPCCheckOverTLSSendsTheServerNameAndIgnoresUnknownFields(t *testing.T) {
	app := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Host != "shop.example.org" {
			w.WriteHeader(http.StatusMisdirectedRequest)
			return
		}
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		_, _ = w.Write([]byte{0, 0, 0, 0, 4, 1 << 3, 1, 2 << 3, 9}) // SERVING, and a field 2.
	}))
	app.EnableHTTP2 = true
	app.StartTLS()
	defer app.Close()
	spec := Spec{
		Protocol: GRPC, Port: netip.MustParseAddrPort(app.Listener.Addr().String()).Port(), Timeout: time.Minute,
		GRPCUseTLS: true, TLSServerName: "shop.example.org", TLSSkipVerify: true,
	}
	if got := (Runner{Dial: new(net.Dialer).DialContext}).Run(t.Context(), spec, "127.0.0.1"); got.Outcome != Passed {
		t.Errorf("got %+v, want it to pass", got)
	}
}
