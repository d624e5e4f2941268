package member

import (
	"strings"
	"testing"
)

func TestStopSignalAcceptsOnlyTheNamesOfSignalsThatAProgramCanHandle(t *testing.T) {
	for name, want := range map[string]string{"SIGINT": "SIGINT", "int": "SIGINT", "SigQuit": "SIGQUIT"} {
		var value stopSignalValue
		if err := value.Set(name); err != nil || value.String() != want {
			t.Errorf("%s gives %q and error %v, want %s", name, &value, err, want)
		}
	}
	for _, name := range []string{"", "SIG", "2", "SIGKILL", "STOP", "SIGSIGINT", "interrupt"} {
		var value stopSignalValue
		if err := value.Set(name); err == nil || !strings.Contains(err.Error(), "want one of SIGTERM, SIGINT") {
			t.Errorf("%q gives %q and error %v, want a list of the signals", name, &value, err)
		}
	}
}
