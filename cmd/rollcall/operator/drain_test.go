package operator

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func TestEndpointsOfAllServicesAreDrainedTogether(t *testing.T) {
	r := newTestAPI(t)
	r.runSteps(
		step{"drain --zone z9", cli.ExitNotFound, "no endpoint has zone=z9"},
		step{"drain web 1f0c0 --zone z1", cli.ExitUsage, "wrong number of arguments"},
		step{"drain", cli.ExitUsage, "wrong number of arguments"},
		step{"drain --zone= --region eu --yes", cli.ExitUsage, "--zone is empty"},
		step{"drain --tag version=1 --tag version=2 --dry-run", cli.ExitUsage, "--tag version is given twice: an endpoint has only one value for each tag"},
		step{"drain --tag version=2 --tag stage=prod --dry-run", cli.ExitNotFound, "no endpoint has tag.stage=prod tag.version=2"},
		step{"drain --tag az=z1 --dry-run", cli.ExitUsage, "--tag az=z1 is not possible: use --zone z1"},
		step{"drain --tag region=eu --dry-run", cli.ExitUsage, "--tag region=eu is not possible: use --region eu"},
		step{"drain --zone z1 --tag version=2 --dry-run", 0, "tag.version=2 zone=z1: 3 endpoints in all services; 2 services would change\nSERVICE  SERVED NOW  SERVED THEN  OF  CLIENTS\nother    1           0            1   0\nweb      2           0            2   0\n"},
		step{"drain --zone z1", cli.ExitUsage, "less than half of the endpoints in service would be left: other 0 of 1, web 0 of 2: pass --yes if that is intended"},
		step{"drain --zone z1 --yes --for 2h --reason flood", 0, "zone=z1: drain by ann, 2h left: flood\n0 of 3 such endpoints are served\n"},
		step{"hosts web", 0, "drained with zone=z1 by ann until"},
		step{"overrides", 0, "zone=z1"},
		step{"undrain web 1f0c0", cli.ExitUsage, "drained with all endpoints that have zone=z1: revoke that with rollcall undo "},
		step{"force web 1f0c0", 0, "1 of 2 endpoints of the service are served"},
	)
	for _, o := range r.overrides() {
		if len(o.Selector) > 0 {
			r.mustRun("undo", o.ID)
		}
	}
	r.runSteps(step{"services", 0, "2 of 2"})
}

func TestContainerIsKnownByItsName(t *testing.T) {
	one, second, third := member(firstID, "web", 8081), member(secondID, "web", 8082), member(otherID, "web", 8083)
	one.Endpoint.Tags, second.Endpoint.Tags = map[string]string{"container": "Shop-1"}, map[string]string{"container": "shop-2"}
	third.Endpoint.Tags = second.Endpoint.Tags
	newTestAPIWith(t, one, second, third).runSteps(
		step{"why web Shop-1", 0, "127.0.0.1:8081"},
		step{"drain web shop-2", cli.ExitUsage, "2 containers are called shop-2: name one of 127.0.0.1:8082, 127.0.0.1:8083"},
		step{"drain web shop-3", cli.ExitUsage, "or the name of a container"},
		step{"drain web Shop-1", 0, "127.0.0.1:8081"},
	)
}

func TestMachineIsDrainedAndBack(t *testing.T) {
	one, other := member(firstID, "web", 8081), member(otherID, "other", 8083)
	one.Endpoint.Tags, other.Endpoint.Tags = map[string]string{"machine": "web-1"}, map[string]string{"machine": "web-2"}
	r := newTestAPIWith(t, one, other)
	r.runSteps(
		step{"__complete drain --machine ''", 0, "web-1\nweb-2\n"},
		step{"undrain --machine web-1", cli.ExitNotFound, "there is no override for all endpoints with tag.machine=web-1"},
		step{"drain --machine web-1 --tag machine=web-2", cli.ExitUsage, "--tag machine is given twice"},
		step{"drain --machine= --yes", cli.ExitUsage, "--machine is empty"},
		step{"drain --machine web-1 --yes", 0, "tag.machine=web-1: drain by ann"},
		step{"services", 0, "other    auto  1 of 1  0\nweb      auto  0 of 1  0"},
		step{"undrain --machine web-1 web", cli.ExitUsage, "wrong number of arguments"},
		step{"undrain --machine web-1", 0, "revoked"},
		step{"services", 0, "web      auto  1 of 1  0"},
		step{"drain --tag machine=web-1 --yes", 0, "0 of 1 such endpoint is served"},
		step{"undo --machine web-1", 0, "revoked"},
	)
}
