//go:build long

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// longer runs a command of the machine that takes up to two minutes.
func (h *host) longer(line string) {
	h.t.Helper()
	mustFunc(h.Machine.Run(testContext(h.t, 3*waitTimeout), "sh", "-ec", line))(h.t)
}

func TestLongExampleForNomadWorks(t *testing.T) {
	t.Parallel()
	nomad := mustFunc(os.ReadFile(fetchCondaBinary(t, "nomad", "1.11.2")))(t)
	h := newHost(t, true)
	h.write("/usr/bin/nomad", 0o755, nomad)
	h.sh("ip link add own type veth peer name other; ip address add 10.0.0.5/24 dev own; for link in lo own other; do ip link set $link up; done")
	h.sh("systemd-run --quiet --uid rollcall -p StateDirectory=nomad nomad agent -dev -bind 127.0.0.1 -network-interface own -data-dir /var/lib/nomad/data") // as root it would make cgroups
	h.sh("until nomad node status | grep ready; do sleep 0.2; done")
	for _, name := range []string{"eds", "web"} {
		job := string(mustFunc(os.ReadFile("../examples/nomad/" + name + ".nomad.hcl"))(t))
		job = strings.Replace(job, `"exec"`, `"raw_exec"`, 1) // exec copies the whole system, for each task
		h.write("/root/"+name+".nomad.hcl", 0o600, []byte(job))
	}
	for _, line := range commandsOf(t, "examples/nomad/README.md") {
		h.longer("cd /root; " + line)
	}
	h.sh(`until [ "$(nomad alloc exec -job rollcall-eds rollcall hosts | grep -c '10.0.0.5:.* up .* yes ')" = 3 ]; do sleep 0.1; done`)
}

func TestLongExamplesOfProxiesLoseNoRequest(t *testing.T) {
	t.Parallel()
	nginx := fetchCondaBinary(t, "nginx", "1.31.1")
	h := newHost(t, true)
	for _, file := range []string{"nginx.conf", "haproxy.cfg"} {
		h.write("/etc/"+file, 0o644, mustFunc(os.ReadFile("../examples/proxies/"+file))(t))
	}
	h.sh("ip link set lo up; systemd-run --quiet -E ROLLCALL_DATA_DIR=/root/data rollcall eds --dns 127.0.0.1:8053; until rollcall ping; do sleep 0.1; done")
	h.sh("for i in 1 2 3; do systemd-run --quiet --unit payments-$i rollcall upstream -p 900$i --service payments; done")
	h.sh("mkdir -p /root/nginx/var/log/nginx /root/nginx/var/tmp/nginx /root/nginx/var/run/nginx; systemd-run --quiet " + nginx + " -p /root/nginx -c /etc/nginx.conf -g 'daemon off; user root;'; systemd-run --quiet haproxy -f /etc/haproxy.cfg")
	const ids = "for i in 1 2 3 4 5 6 7 8 9; do curl -sSf -w '\\n' localhost:%d || exit 1; done | sort -u | wc -l"
	for _, port := range []int{8001, 8002} {
		h.sh(fmt.Sprintf("until [ \"$("+ids+")\" = 3 ]; do sleep 0.1; done", port))
	}
	h.sh("systemctl kill -s KILL payments-1")
	for _, port := range []int{8001, 8002} {
		h.sh(fmt.Sprintf("curl -sSf --fail-early 'localhost:%d/?[1-2000]'", port))
	}
}

// TestLongAgentRunsInAContainer has the agent of the page, and that of the example. Podman shares the processes of the machine with
// containers that have groups of their own alone.
func TestLongAgentRunsInAContainer(t *testing.T) {
	t.Parallel()
	compose := mustFunc(os.ReadFile(fetchCondaBinary(t, "docker-compose", "5.5.1")))(t)
	h := newEngine(t)
	h.sh(`mkdir /root/rollcall; cp /usr/bin/rollcall-eds /root/rollcall; ln -s podman/podman.sock /run/docker.sock
printf 'FROM scratch\nCOPY rollcall-eds /rollcall\nENTRYPOINT ["/rollcall"]\nENV ROLLCALL_JOINED=/data/machine\nUSER 65532\n' | docker build --quiet --tag rollcall:1.2.3 --file - /root/rollcall`)
	h.sh(strings.Replace(commandsStarting(t, containersReference, "docker run -d --name rollcall-agent")[0], "--pid host", "", 1))
	h.sh("docker run -d --name shop-1 -p 8080 --label rollcall.service=shop my/shop")
	h.awaitInService("shop", 1)
	h.sh("docker exec rollcall-agent /rollcall healthcheck; docker rm --force --time 0 shop-1")
	h.awaitInService("shop", 0)
	h.sh("docker rm --force rollcall-agent")

	h.sh(`systemctl stop 'run-*'; install -d -m 2770 -g rollcall /etc/rollcall/machine
systemd-run --quiet -E ROLLCALL_DATA_DIR=/root/fleet rollcall eds --ip 10.0.0.5; until [ -e /etc/rollcall/machine/machine.yaml ]; do sleep 0.1; done`)
	h.write("/usr/bin/docker-compose", 0o755, compose)
	h.write("/root/compose.yaml", 0o644, mustFunc(os.ReadFile("../examples/containers/compose.yaml"))(t))
	h.sh(`mkdir /root/python; cd /root/python; cp --parents -L $(ldd /usr/bin/python3 | grep -o '/[^ ]*[^ :]' | sort -u) /usr/bin/python3 .
cp --parents -r $(python3 -c 'import os; print(os.path.dirname(os.__file__))') .; tar -c . | docker import - docker.io/library/python:3.13-slim`)
	const up = "cd /root; export ROLLCALL_VERSION=1.2.3 PRIVATE_IP=10.0.0.5; sed -i /pid:/d compose.yaml; docker-compose up --detach "
	h.sh(up)
	h.awaitInService("web", 1)
	h.awaitInService("shop-api", 1)
	h.sh(up + "--scale web=3")
	h.awaitInService("web", 3)
}
