package containers

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// composeShop begins each Compose file of these tests. The rollcall service has the name of the project.
const composeShop = `services:
  shop:
    image: my/shop:${TAG:-1}
    pull_policy: never
    labels: {rollcall.service: "${COMPOSE_PROJECT_NAME}", rollcall.health: /, rollcall.port: "8080"}
`

const (
	anyPort       = "    ports: [\"8080\"]\n"
	replicasTwo   = anyPort + "    deploy: {replicas: 2}\n"
	secondService = "  db: {image: \"my/shop:1\"}\n"
	job           = "  job: {image: \"my/shop:${TAG:-1}\", entrypoint: [/release, write, /schema]}\n"
	otherMTU      = "networks: {default: {driver_opts: {com.docker.network.driver.mtu: \"1400\"}}}\n"
)

// composeUpdate is a change to a project. The image always changes too.
type composeUpdate struct {
	name    string
	before  string // Continues composeShop.
	after   string // The default is before.
	files   map[string]string
	flags   string // The flags of docker compose, such as -f.
	prepare string // Shell commands that run once the project is up.

	refusal string // If it is set, replace must refuse with this text and change nothing.
	// followsAdvice runs the command that the refusal suggests, which must then update the project.
	followsAdvice bool
	says          string
	has           string // A text in the description of the result, which shows that the case tests what it means to.
}

var composeUpdates = []composeUpdate{
	{
		name: "common settings",
		before: replicasTwo + `    restart: unless-stopped
    init: true
    read_only: true
    user: "1000"
    working_dir: /data
    command: [argument]
    environment: {MODE: "v${TAG:-1}"}
    env_file: shop.env
    tmpfs: [/tmp]
    cap_drop: [ALL]
    extra_hosts: ["mail:10.9.9.9"]
    stop_grace_period: 3s
    logging: {options: {max-size: 1m}}
    healthcheck: {test: [CMD, /release, check], interval: 1h}
    volumes: ["data:/data", "./shop.env:/shop.env:ro"]
    secrets: [key]
    networks: {default: {aliases: [www]}, back: {}}
    depends_on: [db]
` + secondService + "volumes: {data: {}}\nnetworks: {back: {}}\nsecrets: {key: {file: shop.env}}\n",
		files: map[string]string{
			"shop.env":              "FROM_FILE=yes\n",
			"compose.override.yaml": "services: {shop: {environment: {OVERRIDE: applied}}}\n",
		},
		has: "OVERRIDE=applied",
	},
	{
		name: "secrets, configs and hooks of the start step",
		before: replicasTwo + `    secrets: [token]
    configs: [greeting]
    post_start: [{command: [/release, write, /hook]}]
secrets: {token: {environment: TOKEN}}
configs: {greeting: {content: "hello ${TAG:-1}"}}
`,
		files:   map[string]string{".env": "TOKEN=s3cret\n"},
		prepare: "docker compose up -d --scale shop=3; docker stop $PROJECT-shop-3",
		says:    "to go back, deploy the old image",
		has:     "./greeting:hello 2\n./hook:written\n./run/secrets/token:s3cret",
	},
	{
		name:   "more replicas, a new network and a new volume",
		before: anyPort,
		after: anyPort + "    deploy: {replicas: 2, update_config: {order: start-first}}\n" +
			"    networks: [default, back]\n    volumes: [\"data:/data\"]\nnetworks: {back: {}}\nvolumes: {data: {}}\n",
		has: "PROJECT_back",
	},
	{
		name:    "a job and a stopped dependency",
		before:  anyPort + "    depends_on: {db: {condition: service_started}, job: {condition: service_completed_successfully}}\n" + secondService + job,
		prepare: "docker compose stop db",
		says:    "job has completed",
		has:     "./schema:written",
	},
	{
		name:    "an anonymous volume",
		before:  anyPort + "    volumes: [/data]\n",
		refusal: "would start without that data",
	},
	{
		name:    "leftovers of an interrupted run",
		before:  anyPort + "    scale: 1\n",
		prepare: "TAG=3 docker compose up -d --no-recreate --scale shop=3; docker stop $PROJECT-shop-3",
		says:    "the surplus will be drained",
	},
	{
		name:   "stop-first with nothing to write to",
		before: anyPort + "    deploy: {update_config: {order: stop-first}}\n    volumes: [\"data:/data:ro\"]\nvolumes: {data: {}}\n",
	},
	{
		name:   "a second file, an environment file and a project name",
		before: anyPort,
		files: map[string]string{
			"prod.yaml": "services: {shop: {environment: {STAGE: \"${STAGE}\"}}}\n",
			"prod.env":  "STAGE=production\n",
		},
		flags:         "-f compose.yaml -f prod.yaml --env-file prod.env -p $PROJECT-prod",
		refusal:       "COMPOSE_ENV_FILES=prod.env COMPOSE_FILE=compose.yaml:prod.yaml COMPOSE_PROJECT_NAME=",
		followsAdvice: true,
		has:           "STAGE=production",
	},
	{
		name:    "a changed network",
		before:  anyPort + secondService,
		after:   anyPort + secondService + otherMTU,
		refusal: "_default has changed",
	},
	{
		name:    "stop-first with a volume",
		before:  anyPort + "    deploy: {update_config: {order: stop-first}}\n    volumes: [\"data:/data\"]\nvolumes: {data: {}}\n",
		refusal: "would write to the same storage",
	},
	{
		name: "a fixed address",
		before: anyPort + "    networks: {default: {ipv4_address: 10.99.0.9}}\n" +
			"networks: {default: {ipam: {config: [{subnet: 10.99.0.0/24}]}}}\n",
		refusal: "only one container can have the address 10.99.0.9",
	},
	{
		name:    "a sidecar",
		before:  anyPort + "  sidecar: {image: \"my/shop:hang\", network_mode: \"service:shop\"}\n",
		refusal: "would stay with the old container",
	},
	{
		name:    "a paused container",
		before:  anyPort,
		prepare: "docker compose pause",
		refusal: "docker unpause",
	},
}

// One copy of each project is updated with docker compose up, and another with rollcall replace.
func TestLongReplaceDoesWhatComposeDoesOrRefuses(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	for i, u := range composeUpdates {
		t.Log("case:", u.name)
		subject := f.startProject(fmt.Sprintf("replaced%d", i), u)
		name := subject.name
		if strings.Contains(u.flags, "-p ") {
			name += "-prod"
		}
		command := "rollcall replace " + name + " --compose --settle 0s"
		if u.refusal != "" {
			const state = `docker inspect --format "{{.Id}} {{.State.Status}} {{.State.StartedAt}}" $(docker ps -aq)
docker network ls -q; docker volume ls -q`
			before := f.Sh(state)
			output := subject.exits(2, "TAG=2 "+command)
			harness.AssertContains(t, output, "nothing was changed", u.refusal, "run: ")
			if after := f.Sh(state); after != before {
				t.Errorf("%s: the refusal changed\n%s\nto\n%s", u.name, before, after)
			}
			if !u.followsAdvice {
				subject.remove()
				continue
			}
			command = regexp.MustCompile(`run: (.*)`).FindStringSubmatch(output)[1]
		}
		harness.AssertContains(t, subject.exits(0, "TAG=2 "+command), u.says)
		got := subject.describe()
		subject.remove()

		reference := f.startProject(fmt.Sprintf("composed%d", i), u)
		reference.exits(0, "TAG=2 docker compose "+u.flags+" up -d")
		if want := reference.describe(); got != want {
			t.Errorf("%s: only replace has\n%s\nand only Compose has\n%s", u.name, linesNotIn(got, want), linesNotIn(want, got))
		}
		harness.AssertContains(t, got, "my/shop:2", u.has)
		reference.remove()
	}
}

// These are the cases in which replace is meant to differ from Compose.
func TestReleaseReplaceKeepsWhatTheComposeFileDoesNotDescribe(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	p := f.startProject("shop", composeUpdate{
		before:  anyPort + "    scale: 1\n    volumes: [/cache]\n",
		prepare: "docker compose up -d --scale shop=2",
	})
	volume := f.Sh(`docker inspect --format "{{(index .Mounts 0).Name}}" shop-shop-1`)
	// The next release has a directory of its own.
	output := p.exits(0, "mkdir -p ../next; cp -r . ../next/shop; cd ../next/shop; "+
		"TAG=2 rollcall replace shop --compose --settle 0s --allow-mount /cache")
	harness.AssertContains(t, output, "someone may have used --scale")
	f.awaitImages("2 2", 0)
	f.Sh("docker volume inspect " + volume)

	// After a change of the label, the running containers no longer belong to the service.
	const (
		rename       = `sed -i "s/rollcall.service: [^,]*/rollcall.service: store/" compose.yaml`
		replaceStore = "rollcall replace store --compose --settle 0s --allow-mount /cache"
	)
	harness.AssertContains(t, p.exits(0, rename+"\n"+replaceStore), "shop-shop-3 is not replaced and keeps running")
	p.exits(0, "docker rm -f shop-shop-5")
	must.NoError(t, os.WriteFile(filepath.Join(f.Home, p.name, "compose.override.yaml"), []byte(otherMTU), 0o644))
	harness.AssertContains(t, p.exits(2, replaceStore), "_default has changed")
}

func TestReleaseFailedReplaceRestartsTheContainersThatComposeStopped(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	p := f.startProject("shop", composeUpdate{before: replicasTwo + secondService, after: replicasTwo + secondService + otherMTU})
	f.awaitEndpoints(2)
	// This docker command has no dry run, so nothing reveals the changed network in time. When Compose then fails, it is
	// a matter of timing whether it has connected a container again without its aliases, so the command produces both cases.
	wrapper := fmt.Sprintf(`#!/bin/sh
case "$*" in *--dry-run*) exit 1;; esac
%[1]s "$@" && exit
%[1]s network connect shop_default shop-shop-1
%[1]s network disconnect shop_default shop-shop-2
exit 1
`, f.Sh("command -v docker"))
	must.NoError(t, harness.WriteScript(filepath.Join(f.Home, p.name, "docker"), []byte(wrapper)))
	output := p.exits(1, "PATH=$PWD:$PATH TAG=2 rollcall replace shop --compose --settle 0s")
	harness.AssertContains(t, output, "restarted shop-shop-1", "restarted shop-shop-2")
	f.awaitImages("1 1 1", 0)
	f.awaitEndpoints(2)
	for _, name := range []string{"shop-shop-1", "shop-shop-2"} {
		harness.AssertContains(t, f.Sh(`docker inspect --format "{{json .NetworkSettings.Networks}}" `+name), `"shop"`)
	}
}

// composeCopy is a running copy of a project, in a directory with its name.
type composeCopy struct {
	fleet *containerFleet
	name  string
	flags string
}

// startProject starts a project as it was before the update, and then updates its file.
func (f *containerFleet) startProject(name string, u composeUpdate) composeCopy {
	f.T.Helper()
	write := func(file, text string) {
		must.NoError(f.T, os.WriteFile(filepath.Join(f.Home, name, file), []byte(text), 0o644))
	}
	must.NoError(f.T, os.Mkdir(filepath.Join(f.Home, name), 0o755))
	for file, text := range u.files {
		write(file, text)
	}
	write("compose.yaml", composeShop+u.before)
	p := composeCopy{f, name, u.flags}
	p.exits(0, "docker compose "+u.flags+" up -d\n"+u.prepare)
	write("compose.yaml", composeShop+cmp.Or(u.after, u.before))
	return p
}

func (p composeCopy) exits(code int, lines string) string {
	p.fleet.T.Helper()
	return p.fleet.ShExit(code, "cd "+p.name+"; PROJECT="+p.name+"\n"+lines)
}

func (p composeCopy) remove() {
	p.fleet.T.Helper()
	p.exits(0, "docker compose "+p.flags+" down --volumes --timeout 0")
}

// describe returns the settings and files of all the project's containers, including stopped ones.
func (p composeCopy) describe() string {
	t := p.fleet.T
	t.Helper()
	var descriptions []string
	for id := range strings.FieldsSeq(p.exits(0, "docker compose "+p.flags+" ps --all --quiet")) {
		files := p.exits(0, "docker inspect "+id+" >inspect.json; mkdir "+id+"; cd "+id+"; docker export "+id+
			" | tar -x --exclude release --exclude dev; grep -r . . | sort")
		var inspected []struct {
			Image              string
			State              struct{ Status string }
			Config, HostConfig map[string]any
			Mounts             []struct {
				Type, Source, Destination string
				RW                        bool
			}
			NetworkSettings struct {
				Networks map[string]struct{ Aliases []string }
			}
		}
		must.NoError(t, json.Unmarshal(harness.ReadFile(t, filepath.Join(p.fleet.Home, p.name, "inspect.json")), &inspected))
		c := inspected[0]
		delete(c.Config, "Hostname") // It is the container's ID.
		for _, label := range differingComposeLabels {
			delete(c.Config["Labels"].(map[string]any), "com.docker.compose."+label)
		}
		// The lines are sorted, because Compose builds lists such as Env from maps.
		text := strings.ReplaceAll(string(must.Get(json.MarshalIndent(c, "", " "))(t)), ",\n", "\n")
		text = regexp.MustCompile(`-shop-\d+`).ReplaceAllString(strings.ReplaceAll(text, p.name, "PROJECT"), "-shop-N")
		descriptions = append(descriptions, strings.Join(slices.Sorted(strings.Lines(text+"\n")), "")+files)
	}
	slices.Sort(descriptions)
	return fmt.Sprintf("%d containers\n%s", len(descriptions), strings.Join(descriptions, "\n"))
}

// differingComposeLabels are the intended differences.
var differingComposeLabels = []string{
	"container-number", // A new container needs a free number while the old one runs.
	"replace",          // Compose records which container it has recreated.
	"depends_on",       // Compose leaves it empty with --no-deps, and reads the dependencies from the file.
	"config-hash",      // It covers the project's name, in which the copies differ.
}

func linesNotIn(text, other string) string {
	otherLines := slices.Collect(strings.Lines(other))
	return strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(text)), func(line string) bool {
		return slices.Contains(otherLines, line)
	}), "")
}

func TestReleaseFailedJobLeavesTheOldReleaseServingAndTheWayBackWorks(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	const needsJob = anyPort + "    depends_on: {job: {condition: service_completed_successfully}}\n"
	p := f.startProject("shop", composeUpdate{before: anyPort, after: needsJob + "  job: {image: \"my/shop:exit\"}\n"})
	harness.AssertContains(t, p.exits(1, "TAG=2 rollcall replace shop --compose --settle 0s"),
		"DATABASE_URL is not set", "no container was replaced")
	f.awaitImages("1", 1)

	// The new image takes over the name of the old one.
	wayBack := regexp.MustCompile(`to go back, run: (.*)`)
	const imageID = `docker inspect --format "{{.Image}}" $(docker ps -q)`
	p.exits(0, `docker compose rm -f job; sed -i "/job/d" compose.yaml; docker tag my/shop:1 my/shop:kept`)
	before := f.Sh(imageID)
	for _, how := range []string{"--compose", "-- " + runShop + "my/shop:1"} {
		output := p.exits(0, "docker tag my/shop:2 my/shop:1; rollcall replace shop --settle 0s "+how)
		harness.AssertContains(t, output, "to go back, run: ")
		p.exits(0, wayBack.FindStringSubmatch(output)[1])
		if after := f.Sh(imageID); after != before {
			t.Errorf("the way back leads to the image %s, want %s:\n%s", after, before, output)
		}
	}
}
