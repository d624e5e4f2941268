package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// writePin pins the service web to a port, and returns the response. how is "put", "put-by-bob", "apply" or "force", or
// "merge" for a merged list in a file. If container is not empty, the entry has its tags.
func (r *rig) writePin(how, port, container, query string) string {
	r.Helper()
	tags := ""
	if container != "" {
		tags = fmt.Sprintf(`, "tags": {"container": %q, "machine": "m1"}`, container)
	}
	list := fmt.Sprintf(`{"hosts": [{"ip_address": "127.0.0.1", "port": %s%s}]}`, port, tags)
	switch how {
	case "put":
		return r.mustAs("ci", http.StatusOK, http.MethodPut, "/edsservice/web?"+query, list).body
	case "put-by-bob":
		return r.mustAs("bob", http.StatusOK, http.MethodPut, "/edsservice/web?"+query, list).body
	case "merge":
		return r.mustAs("ci", http.StatusOK, http.MethodPut, "/declared/ci?"+query, `{"services": {"web": {"merge": `+list+`}}}`).body
	default:
		path := fmt.Sprintf("/declared/ci?force=%t&%s", how == "force", query)
		return r.mustAs("ci", http.StatusOK, http.MethodPut, path, `{"services": {"web": {"pin": `+list+`}}}`).body
	}
}

func (r *rig) activePin() override.Override {
	pin, _ := r.store.Get(override.Key{Service: "web"}.ID())
	return pin
}

// The containers blue, green and red begin at the ports 1, 2 and 3. A step is either "HOW PORT[:TAGS]", as in writePin, or
// "run" with the containers in the order of their new ports, where "-" is a free port.
func TestPinFollowsTheContainerThatTheOperatorMeans(t *testing.T) {
	const ignored, follows, stays = "ignores the entry's tags", "follows the container", "stays with the container"
	for name, tt := range map[string]struct{ steps, want, warning string }{
		"a plain address in a request":        {"put 1", "blue@m1", ""},
		"a plain address in a file":           {"apply 1", "blue@m1", ""},
		"an address without a container":      {"apply 8", "", ""},
		"a request with a changed port":       {"put 2:blue", "green@m1", ignored},
		"a request for a maintenance page":    {"put 1; put 8:blue", "", ignored},
		"a request that repeats the pin":      {"put 1; run green blue; put 1:blue", "blue@m1", ""},
		"a plain request after a swap":        {"put 1; run green blue; put 1", "green@m1", ""},
		"a request with the current port":     {"put 1; run green blue; put 2:blue", "blue@m1", ""},
		"a request that restores a saved pin": {"put 1; put 8; run - green red blue; put 1:blue", "blue@m1", follows},
		"a request for a later container":     {"put 8:later", "later@m1", ""},
		"a request for an unknown container":  {"put 1:later", "later@m1", follows},
		"an export with a changed port":       {"put 1; apply 2:blue", "green@m1", ignored},
		"a file whose port changes twice":     {"apply 1:blue; apply 2:blue; apply 3:blue", "red@m1", ignored},
		"a file for a maintenance page":       {"apply 1:blue; apply 8:blue", "", ignored},
		"a file that gains the tags":          {"run - green; apply 1; run blue green; apply 1:blue", "blue@m1", ""},
		"an unchanged plain file":             {"apply 1; run green blue; apply 1", "blue@m1", ""},
		"an unchanged file with tags":         {"apply 1:blue; run green blue; apply 1:blue", "blue@m1", ""},
		"an unchanged file with stale tags":   {"apply 1:blue; apply 2:blue; run green blue; apply 2:blue", "green@m1", stays},
		"an unchanged file for a page":        {"apply 4; run blue green - red; apply 4", "", ""},
		"a stale file without a pin":          {"run green blue; apply 1:blue", "blue@m1", follows},
		"a stale file with a free port":       {"apply 2; run - green blue; apply 1:blue", "blue@m1", follows},
		"a stale file after a manual pin":     {"apply 1:blue; run green blue; put-by-bob 2; force 1:blue", "blue@m1", follows},
		"a request that repeats a manual pin": {"apply 3; put-by-bob 1; run green blue; put 1:blue", "blue@m1", ""},
		"a request with changed tags":         {"put 1; put 1:green", "blue@m1", ignored},
		"a file that gains the wrong tags":    {"apply 4; run blue green - red; apply 4:blue", "", ignored},
		"a file that pins a merged address":   {"merge 1; apply 1", "blue@m1", ""},
		"a stale file against a manual pin":   {"run green blue red; put-by-bob 3; force 1:blue", "blue@m1", follows},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRigWithoutClients(t)
			r.runContainers("blue", "green", "red")
			var preview, response string
			for step := range strings.SplitSeq(tt.steps, "; ") {
				how, rest, _ := strings.Cut(step, " ")
				if how == "run" {
					r.runContainers(strings.Split(strings.ReplaceAll(rest, "-", ""), " ")...)
					continue
				}
				port, container, _ := strings.Cut(rest, ":")
				preview = r.writePin(how, port, container, "dry_run=true")
				response = r.writePin(how, port, container, "")
			}
			if got := agentproto.ContainerKey(r.activePin().Endpoints[0].Tags); got != tt.want {
				t.Errorf("the pin follows %q, want %q", got, tt.want)
			}
			for _, warning := range []string{ignored, follows, stays} {
				want := warning == tt.warning
				if strings.Contains(preview, warning) != want || strings.Contains(response, warning) != want {
					t.Errorf("want the warning %q, but the preview is %s and the response is %s", tt.warning, preview, response)
				}
			}
		})
	}
}

// Otherwise the copy that now has the listed port would be older than the pin, and would pass for the pinned container.
func TestPinWithAStalePortKeepsItsAgeWhenItIsRewritten(t *testing.T) {
	r := newRigWithoutClients(t)
	r.runContainers("blue", "green")
	r.writePin("put", "1", "", "")
	since := r.activePin().Since

	r.runContainers("green", "blue")
	r.writePin("put", "1", "blue", "reason=other")
	if pin := r.activePin(); pin.Reason != "other" || !pin.Since.Equal(since) {
		t.Errorf("the pin is %+v, want it to date from %v", pin, since)
	}
	r.writePin("put", "1", "blue", "expires_in="+override.MaxDuration.String()) // It would be too long from the earlier time.
}

func TestPinKeepsTheTagsOfAnEntryThatHasNoRoomForAContainers(t *testing.T) {
	full := make(map[string]string)
	for i := range fleet.MaxTags - 1 {
		full[fmt.Sprint("tag", i)] = "x"
	}
	r := newRigWithoutClients(t)
	r.runContainers("blue")
	for _, tags := range []map[string]string{{"container": "own"}, {"machine": "own"}, full} {
		encoded, _ := json.Marshal(tags)
		r.must(http.StatusOK, http.MethodPut, "/edsservice/web", fmt.Sprintf(`{"hosts": [{"ip_address": "127.0.0.1", "port": 1, "tags": %s}]}`, encoded))
		if got := r.activePin().Endpoints[0].Tags; !maps.Equal(got, tags) {
			t.Errorf("the tags are %v, want %v", got, tags)
		}
	}
}
