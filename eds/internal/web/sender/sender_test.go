package sender

import (
	"net/http/httptest"
	"net/netip"
	"testing"
)

// A program that speaks to the EDS server on its machine finds another one when that is gone, and is the same one there.
func TestProgramIsTheSameAtEachServer(t *testing.T) {
	home := netip.MustParseAddr("10.0.0.7")
	for from, want := range map[string]string{"127.0.0.1:5000": "10.0.0.7", "[::1]:5000": "10.0.0.7", "10.0.0.7:5000": "10.0.0.7", "10.0.0.8:5000": "10.0.0.8"} {
		r := httptest.NewRequest("PUT", "/register/shop/10.0.0.7:9000", nil)
		r.RemoteAddr = from
		r.Header.Set("X-Forwarded-For", "10.0.0.9") // what a header says does not count
		if by, err := RegistrarOf(r, "shop", home); err != nil || by.By != want || by.Operator {
			t.Errorf("from %s it is %+v, %v; want %s", from, by, err, want)
		}
	}
}

func TestALoopbackAddressIsThatOfTheSendersMachine(t *testing.T) {
	allowed := []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}
	for _, tt := range []struct{ home, from, addr, want string }{ // want "": refused
		{"10.0.0.5", "127.0.0.1:1", "127.0.0.1:9000", "10.0.0.5:9000"},
		{"10.0.0.5", "127.0.0.1:1", "10.0.0.5:9000", "10.0.0.5:9000"},
		{"10.0.0.5", "10.0.0.7:1", "127.0.0.1:9000", "10.0.0.7:9000"},
		{"10.0.0.5", "10.0.0.7:1", "[::1]:9000", "10.0.0.7:9000"},
		{"10.0.0.5", "10.0.0.7:1", "10.0.0.7:9000", "10.0.0.7:9000"},
		{"10.0.0.5", "10.0.0.7:1", "10.1.0.1:9000", "10.1.0.1:9000"},
		{"10.0.0.5", "10.0.0.7:1", "10.0.0.5:9000", ""},
		{"10.0.0.5", "10.0.0.7:1", "127.0.0.1:0", ""},
		{"127.0.0.1", "127.0.0.1:1", "127.0.0.2:9000", "127.0.0.2:9000"}, // all of the pool are on one machine
		{"127.0.0.1", "10.0.0.7:1", "127.0.0.1:9000", "10.0.0.7:9000"},
	} {
		r := httptest.NewRequest("PUT", "/register/shop/"+tt.addr, nil)
		r.RemoteAddr = tt.from
		got, err := ResolveEndpoint(r, netip.MustParseAddrPort(tt.addr), netip.MustParseAddr(tt.home), allowed)
		if (err != nil) != (tt.want == "") || (err == nil && got.String() != tt.want) {
			t.Errorf("%+v: %s, %v", tt, got, err)
		}
	}
}
