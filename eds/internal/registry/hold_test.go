package registry

import (
	"strings"
	"testing"
)

func TestRequestsWaitWhileTheLastEndpointOfAServiceRestarts(t *testing.T) {
	for name, lines := range map[string]string{
		"from the start of a stop":         "1s a draining; want hold on; 9s a left; 30s want hold on; 31s want hold off; 11m want quiet",
		"after a crash":                    "a dead; want hold on",
		"through a machine's shutdown":     "a unhealthy; want hold on; 5s a left; want hold on",
		"until an endpoint is served":      "a left; 5s b join and b good; want hold off",
		"again in a second restart":        "a left; 5s a2 patient and a2 good; 9s a2 left; 38s want hold on; 39s want hold off",
		"once if the release never starts": "a left; 20s b patient and b unhealthy; 30s want hold off; b dead; want hold off",
		"if the successor has no setting":  "1s a left and a2 unhealthy; want hold on; 9s a forgotten; want hold on",
		"despite a later drain":            "a draining; drain at a; want hold on",
		"not after a drain":                "drain a; want hold off; a left; want hold off",
		"not if a drain follows a crash":   "b patient and b good; b dead; want hold off; drain a; want hold off",
		"not without the setting":          "1s b join and b good; a left; b left; want hold off",
		"not for HTTP/2":                   "a h2; a left; want hold off",
		"not for a successor with HTTP/2":  "a left; 1s b h2 and b unhealthy; want hold off",
	} {
		t.Run(name, func(t *testing.T) { play(t, "a patient and a good\n"+strings.ReplaceAll(lines, ";", "\n")) })
	}
}
