package install

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
)

// nomadConfig keeps Nomad from looking for updates and for a cloud's metadata service, and from registering itself.
const nomadConfig = `disable_update_check = true
client {
  options = {
    "fingerprint.denylist" = "env_aws,env_azure,env_digitalocean,env_gce"
  }
}
consul {
  auto_advertise = false
}
`

func newNomadHost(t *testing.T) *systemd.Host {
	nomad := harness.ReadFile(t, harness.FetchCondaBinary(t, "nomad"))
	h := systemd.NewHost(t, true)
	h.WriteFile("/usr/bin/nomad", 0o755, nomad)
	h.Sh("ip link add own type veth peer name other; ip address add 10.0.0.5/24 dev own; for link in lo own other; do ip link set $link up; done")
	return h
}

// startNomad does not run Nomad as root, because it would then create cgroups.
func startNomad(h *systemd.Host) {
	h.WriteFile("/etc/nomad.hcl", 0o644, []byte(nomadConfig))
	h.Sh("systemd-run --quiet --uid rollcall -p StateDirectory=nomad nomad agent -dev -config /etc/nomad.hcl " +
		"-bind 127.0.0.1 -network-interface own -data-dir /var/lib/nomad/data")
	h.Sh("until nomad node status | grep ready; do sleep 0.2; done")
}

func TestReleaseExampleForNomadWorks(t *testing.T) {
	harness.Parallel(t)
	h := newNomadHost(t)
	startNomad(h)
	for _, name := range []string{"eds", "web"} {
		job := string(harness.ReadFile(t, "examples/nomad/"+name+".nomad.hcl"))
		job = strings.Replace(job, `"exec"`, `"raw_exec"`, 1) // exec copies the whole system, for each task
		h.WriteFile("/root/"+name+".nomad.hcl", 0o600, []byte(job))
	}
	for _, line := range docs.Commands(t, docs.NomadExample) {
		h.SlowSh("cd /root; " + line)
	}
	h.Sh(`until [ "$(nomad alloc exec -job rollcall-eds rollcall hosts | grep -c '10.0.0.5:.* up .* yes ')" = 3 ]; do sleep 0.1; done`)
}

func TestReleaseExamplesOfProxiesLoseNoRequest(t *testing.T) {
	harness.Parallel(t)
	nginx := harness.FetchCondaBinary(t, "nginx")
	h := systemd.NewHost(t, true)
	for _, file := range []string{"nginx.conf", "haproxy.cfg"} {
		h.WriteFile("/etc/"+file, 0o644, harness.ReadFile(t, "examples/proxies/"+file))
	}
	h.Sh("ip link set lo up; systemd-run --quiet -E ROLLCALL_DATA_DIR=/root/data rollcall eds --dns 127.0.0.1:8053; until rollcall ping; do sleep 0.1; done")
	h.Sh("for i in 1 2 3; do systemd-run --quiet --unit payments-$i rollcall upstream -p 900$i --service payments; done")
	h.Sh("mkdir -p /root/nginx/var/log/nginx /root/nginx/var/tmp/nginx /root/nginx/var/run/nginx; systemd-run --quiet " + nginx + " -p /root/nginx -c /etc/nginx.conf -g 'daemon off; user root;'; systemd-run --quiet haproxy -f /etc/haproxy.cfg")
	const ids = "for i in 1 2 3 4 5 6 7 8 9; do curl -sSf localhost:%d || exit 1; done | sort -u | wc -l"
	for _, port := range []int{8001, 8002} {
		h.Sh(fmt.Sprintf("until [ \"$("+ids+")\" = 3 ]; do sleep 0.1; done", port))
	}
	h.Sh("systemctl kill -s KILL payments-1")
	for _, port := range []int{8001, 8002} {
		h.Sh(fmt.Sprintf("curl -sSf --fail-early 'localhost:%d/?[1-2000]'", port))
	}
}

// TestReleaseAgentRunsInAContainer has the agent of the page, and that of the example. Podman shares the processes of the machine with
// containers that have groups of their own alone.
func TestReleaseAgentRunsInAContainer(t *testing.T) {
	harness.Parallel(t)
	compose := harness.ReadFile(t, harness.FetchCondaBinary(t, "docker-compose"))
	h := systemd.NewPodmanHost(t)
	h.Sh(`mkdir /root/rollcall; cp /usr/bin/rollcall-eds /root/rollcall; ln -s podman/podman.sock /run/docker.sock
printf 'FROM scratch\nCOPY rollcall-eds /rollcall\nENTRYPOINT ["/rollcall"]\nENV ROLLCALL_JOINED=/data/machine\nUSER 65532\n' | docker build --quiet --tag rollcall:1.2.3 --file - /root/rollcall`)
	h.Sh(strings.Replace(docs.Command(t, docs.ContainersPage, "docker run -d --name rollcall-agent"), "--pid host", "", 1))
	h.Sh("docker run -d --name shop-1 -p 8080 --label rollcall.service=shop my/shop")
	h.AwaitInService("shop", 1)
	h.Sh("docker exec rollcall-agent /rollcall healthcheck; docker rm --force --time 0 shop-1")
	h.AwaitInService("shop", 0)
	h.Sh("docker rm --force rollcall-agent")

	h.Sh(`systemctl stop 'run-*'; install -d -m 2770 -g rollcall /etc/rollcall/machine
systemd-run --quiet -E ROLLCALL_DATA_DIR=/root/fleet rollcall eds --ip 10.0.0.5; until [ -e /etc/rollcall/machine/machine.yaml ]; do sleep 0.1; done`)
	h.WriteFile("/usr/bin/docker-compose", 0o755, compose)
	h.WriteFile("/root/compose.yaml", 0o644, harness.ReadFile(t, "examples/containers/compose.yaml"))
	h.Sh(`mkdir /root/python; cd /root/python; cp --parents -L /etc/ld.so.cache $(ldd /usr/bin/python3 | grep -o '/[^ ]*[^ :]' | sort -u) /usr/bin/python3 .
cp --parents -r $(python3 -c 'import os; print(os.path.dirname(os.__file__))') .; tar -c . | docker import - docker.io/library/python:3.15-slim`)
	// Podman chooses a free port when it creates a container, and binds it only at the start. Another container or any new
	// socket can get the port in between, and only a new container gets a new one.
	up := func(flags string) {
		h.Sh(`cd /root; export ROLLCALL_VERSION=1.2.3 PRIVATE_IP=10.0.0.5; sed -i /pid:/d compose.yaml
up() { docker-compose up --detach ` + flags + ` "$@"; }
up >up.log 2>&1 || { cat up.log; grep -q 'address already in use' up.log; up --force-recreate web api; }`)
	}
	up("")
	h.AwaitInService("web", 1)
	h.AwaitInService("shop-api", 1)
	up("--scale web=3")
	h.AwaitInService("web", 3)
}
