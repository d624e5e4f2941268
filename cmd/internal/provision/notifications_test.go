package provision

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func TestInitSaysThatAFurtherServerWillSendNoNotifications(t *testing.T) {
	notifying := client.Setup{Notifications: true}
	prepared := joinedMachine(joinclient.EDS, notifying)
	prepared.eds = fileWith(t, "notify: /etc/rollcall/notify.yaml\n")
	for name, c := range map[string]struct {
		machine machine
		want    bool
	}{
		"a further server":              {joinedMachine(joinclient.EDS, notifying), true},
		"a server that has the setting": {prepared, false},
		"a fleet without notifications": {joinedMachine(joinclient.EDS, client.Setup{}), false},
		"a machine without a server":    {joinedMachine(joinclient.Upstream, notifying), false},
	} {
		p, err := decide(Request{}, c.machine)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var out strings.Builder
		printResult(&out, p, c.machine)
		if strings.Contains(out.String(), "sends notifications, but this one will not") != c.want {
			t.Errorf("%s: init prints\n%s", name, &out)
		}
	}
}
