package replace

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"
)

func TestCommandsThatRuleOutAnOverlapAreRecognised(t *testing.T) {
	for line, want := range map[string]string{
		"docker run -d -p 8080 my/shop":                       "",
		"docker run -d -p 10.0.0.7::8080 my/shop":             "",
		"docker run -d -p [fd00::7]::8080 my/shop":            "",
		"docker run -d -p 9000-9010:8080 my/shop":             "",
		"docker run -d -P my/shop --name shop -p 1:2":         "",
		"docker run -d --rm --init my/shop --name shop":       "",
		"./start.sh --name shop":                              "",
		"docker run -d -p 9000:8080 my/shop":                  "use -p 8080,",
		"docker run -dp9000:8080 my/shop":                     "use -p 8080,",
		"docker run -d --publish=10.0.0.7:9000:8080 my/shop":  "use -p 10.0.0.7::8080,",
		"sudo /usr/bin/podman run -d -e A=b --name x my/shop": "leave out --name",
		"docker container run --rm --name=x -d my/shop":       "leave out --name",
		"docker run -d --net host my/shop":                    "--network host",
		"docker run -d --network lan --ip 10.0.0.130 my/shop": "the address 10.0.0.130",
	} {
		run, _ := parseRunCommand(strings.Fields(line))
		if err := run.flags.checkOverlap(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func TestRunCommandMustDetach(t *testing.T) {
	for line, ok := range map[string]bool{
		"docker run -itd my/shop": true, "docker run --detach my/shop": true, "./start.sh": true,
		"docker run my/shop -d": false, "podman run -p 8080 my/shop": false,
	} {
		if err := CheckCommand(strings.Fields(line)); (err == nil) != ok {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestRunsForOneServiceExcludeEachOther(t *testing.T) {
	service := uuid.NewString()
	lock, err := lockService(service)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := Run(t.Context(), Options{Service: service}); !errors.Is(err, ErrBusy) {
		t.Errorf("a second run returns %v", err)
	}
	if err := Run(t.Context(), Options{Service: service + "2"}); !strings.Contains(fmt.Sprint(err), "start rollcall agent") {
		t.Errorf("a run for another service, on a machine without an agent, returns %v", err)
	}
}
