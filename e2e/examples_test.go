package e2e

import (
	"os"
	"strings"
	"testing"
)

// The hosts of the example are one machine with all their addresses, and a folder for each.
func TestExampleOfSeveralHostsWorks(t *testing.T) {
	t.Parallel()
	h := newHost(t, true)
	h.sh("ip link set lo up; for i in 5 6 7; do ip address add 10.0.0.$i/32 dev lo; done; install -d -m 2770 -g rollcall /etc/rollcall/machine")
	for from, to := range map[string]string{"eds-1.yaml": "eds.yaml", "eds-2.yaml": "second.yaml", "web.yaml": "web.yaml"} {
		h.write("/etc/rollcall/"+to, 0o644, mustFunc(os.ReadFile("../examples/hosts/"+from))(t))
	}
	readme := string(mustFunc(os.ReadFile("../examples/hosts/README.md"))(t))
	_, commands, _ := strings.Cut(readme, "```sh\n")
	commands, _, _ = strings.Cut(commands, "\n```")
	start, invitations, _ := strings.Cut(commands, "\n")
	server, program, _ := strings.Cut(invitations, "\n")
	h.sh(start + "; until [ -e /etc/rollcall/machine/machine.yaml ]; do sleep 0.1; done")
	h.sh("export ROLLCALL_JOINED=/etc/rollcall/machine-6; $(ROLLCALL_JOINED= " + server + " --yes) --address 10.0.0.6")
	h.sh("export ROLLCALL_JOINED=/etc/rollcall/machine-7; $(ROLLCALL_JOINED= " + program + ") --address 10.0.0.7")
	h.sh("systemd-run --quiet -E ROLLCALL_JOINED=/etc/rollcall/machine-6 rollcall eds --config /etc/rollcall/second.yaml --data-dir /var/lib/second")
	h.write("/etc/systemd/system/rollcall@web.service.d/joined.conf", 0o644, []byte("[Service]\nEnvironment=ROLLCALL_JOINED=/etc/rollcall/machine-7\n"))
	h.sh("systemctl daemon-reload; systemctl start rollcall@web")
	for _, server := range []string{"10.0.0.5", "10.0.0.6"} {
		h.sh("until ROLLCALL_JOINED=/etc/rollcall/machine-6 rollcall hosts --server " + server + " 2>&1 | grep '10.0.0.7:9000 *up '; do sleep 0.1; done")
	}
	h.sh("test -s /etc/rollcall/machine/authority; ! nsenter -m -t $(systemctl show --value -p MainPID rollcall@web) test -s /etc/rollcall/machine/authority")
}
