package install

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

const jobWithConsulService = `variable "release" {}

job "web" {
  group "web" {
    count          = 2
    shutdown_delay = "2s"
    update {
      min_healthy_time = "1s"
    }
    network {
      port "http" {}
    }
    service {
      name = "web"
      port = "http"
      tags = ["release=${var.release}"]
      check {
        type     = "http"
        path     = "/"
        interval = "1s"
        timeout  = "10s"
      }
    }
    task "web" {
      driver = "raw_exec"
      env {
        RELEASE = var.release
      }
      config {
        command = "/usr/bin/python3"
        args    = ["-m", "http.server", "${NOMAD_PORT_http}"]
      }
    }
  }
}
`

func TestReleaseNomadDeploysAJobWithAConsulService(t *testing.T) {
	harness.Parallel(t)
	h := newNomadHost(t)
	h.Sh(`systemd-run --quiet -E ROLLCALL_DATA_DIR=/root/data rollcall eds --consul-http 127.0.0.1:8500 --allow-address 10.0.0.5/32
until rollcall ping; do sleep 0.1; done`)
	startNomad(h)
	h.WriteFile("/root/web.nomad.hcl", 0o600, []byte(jobWithConsulService))
	for _, release := range []string{"1", "2"} {
		h.SlowSh("nomad job run -var release=" + release + " /root/web.nomad.hcl")
		h.AwaitInService("web", 2)
		h.Sh("curl -sSf '127.0.0.1:8500/v1/health/service/web?passing' | grep release=" + release)
	}
	h.SlowSh("nomad job stop web")
	h.AwaitInService("web", 0)
}
