package plural

import "testing"

func TestOnlyOneIsSingular(t *testing.T) {
	for _, tt := range []struct{ got, want string }{
		{Count(0, "file"), "0 files"},
		{Count(1, "file"), "1 file"},
		{Count(21, "file"), "21 files"},
		{Phrase(1, "Envoy runs", "Envoys run"), "1 Envoy runs"},
		{Phrase(2, "Envoy runs", "Envoys run"), "2 Envoys run"},
	} {
		if tt.got != tt.want {
			t.Errorf("got %q, want %q", tt.got, tt.want)
		}
	}
}
