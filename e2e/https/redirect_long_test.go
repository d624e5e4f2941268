package https

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
)

func TestReleaseHostThatOnlyRedirectsHasACertificateAndIsUp(t *testing.T) {
	harness.Parallel(t)
	for version, path := range harness.SupportedEnvoys(t) {
		t.Run(version, func(t *testing.T) {
			harness.Parallel(t)
			const www = "www." + pebble.ShopHost
			f := pebble.New(t, pebble.FirstEdge)
			startServers(f, false)
			addEnvoy(f, pebble.FirstEdge, "edge", "--envoy "+path)
			f.Script(pebble.FirstServer, "rollcall set shop --canonical-host "+pebble.ShopHost+
				"; rollcall route set "+pebble.ShopHost+" shop; rollcall route set "+www+" shop")

			first := awaitCertificate(f, www, nil, pebble.FirstEdge)
			f.Script(pebble.FirstServer, "rollcall certs renew "+www)
			awaitCertificate(f, www, first, pebble.FirstEdge)
			f.AssertOutput(pebble.FirstEdge, "curl -ksS --noproxy '*' -D - --resolve "+www+":443:127.0.0.1 https://"+www+"/a?b",
				"308", "location: https://"+pebble.ShopHost+"/a?b")
			f.AwaitOutput(pebble.FirstServer, lan.CurlAsMachine+"https://"+pebble.FirstServer+":8080/sites | tr -d ' \\n'",
				`"host":"`+www+`","services":["shop"],"state":"up"`)
		})
	}
}
