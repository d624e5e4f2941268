package containers

import (
	"context"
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

// The image has only this script and its users. Read-only mounts provide a shell, and PostgreSQL at PREFIX.
const (
	postgresScript = `#!/bin/sh
set -e
PATH=PREFIX/bin:$PATH
if [ ! -e /data/db ]; then
	initdb --no-sync --auth trust /data/db
	echo "host all all all trust" >>/data/db/pg_hba.conf
fi
exec postgres -D /data/db -c listen_addresses=* -c unix_socket_directories= -c shared_buffers=16MB
`
	importPostgres = `mkdir -p pg/etc pg/data; chown 999 pg/data; chmod 755 pg pg/etc pg/start
echo "postgres:x:999:999::/:/bin/sh" >pg/etc/passwd; chmod 644 pg/etc/passwd; ln -s usr/bin usr/lib usr/lib64 pg
for tag in 1 2; do
	tar -C pg -c . | docker import -c "ENTRYPOINT [\"/start\"]" -c "USER 999" -c "EXPOSE 5432" -c "STOPSIGNAL SIGINT" \
		-c "VOLUME /data" -c "ENV TAG=$tag" - my/pg:$tag
done`
	postgresComposeFile = `name: site
services:
  db:
    image: my/pg:${TAG}
    pull_policy: never
    restart: always
    ports: ["5432"]
    volumes: ["/usr:/usr:ro", "PREFIX:PREFIX:ro", "pgdata:/data"]
    labels: {rollcall.service: db}
volumes: {pgdata: {name: pgdata}}
`
	// The writer prints each row that the database has confirmed.
	postgresWriter = `row=0
while sleep 0.2; do
	row=$((row + 1))
	PREFIX/bin/psql -qh 127.0.0.1 -U postgres -c "CREATE TABLE IF NOT EXISTS t (n int); INSERT INTO t VALUES ($row)" 2>/dev/null && echo "row $row."
done`
)

func TestReleaseNoUpdateCommandLosesARowOfPostgreSQL(t *testing.T) {
	harness.ParallelFirst(t)
	prefix := filepath.Dir(filepath.Dir(harness.FetchCondaBinary(t, "postgres")))
	f := newTwoServerFleet(t)
	must.NoError(t, os.Mkdir(filepath.Join(f.Home, "pg"), 0o700))
	for name, text := range map[string]string{"pg/start": postgresScript, "compose.yaml": postgresComposeFile, "write.sh": postgresWriter} {
		must.NoError(t, os.WriteFile(filepath.Join(f.Home, name), []byte(strings.ReplaceAll(text, "PREFIX", prefix)), 0o600))
	}
	f.Sh(importPostgres)
	const current = "$(docker ps -q --filter label=rollcall.service=db)"
	runUnlabelled := "docker run -d --restart always -p 5432 -v /usr:/usr:ro -v " + prefix + ":" + prefix + ":ro "
	run := runUnlabelled + "--label rollcall.service=db "
	f.Sh(run + "my/pg:1")
	f.StartOn(fleetServer, "rollcall envoy run --dynamic --listen 127.0.0.1:10001 --admin 127.0.0.1:9902 --tcp 127.0.0.1:5432=db")
	writer := f.StartOn(fleetServer, "sh "+filepath.Join(f.Home, "write.sh"))
	confirmed := func() []string { return regexp.MustCompile(`row \d+\.`).FindAllString(writer.Log(), -1) }
	assertNoRowLost := func(update string) {
		t.Helper()
		before := len(confirmed())
		must.NoError(t, writer.Await(harness.ContextFor(t, 3*harness.Timeout), func(context.Context) error {
			if len(confirmed()) < before+5 {
				return fmt.Errorf("the database accepts no rows after %s", update)
			}
			return nil
		}))
		want := confirmed()
		stored := f.Sh("docker exec " + current + " " + prefix + `/bin/psql -qAth 127.0.0.1 -c "SELECT n FROM t" | sed "s/.*/row &./"`)
		if lost := slices.DeleteFunc(slices.Clone(want), func(row string) bool { return strings.Contains(stored, row) }); len(lost) > 0 {
			t.Fatalf("after %s, %d of %d confirmed rows are missing", update, len(lost), len(want))
		}
		t.Logf("after %s, all %d confirmed rows are stored", update, len(want))
	}
	// Envoy forwards the service, so it is pinned to the name of its first container.
	movePinToCurrent := func() {
		f.AwaitOutput(fleetServer, "rollcall hosts db -o json", f.Sh(`docker inspect --format "{{slice .Name 1}}" `+current))
		f.AwaitOutput(fleetServer, "rollcall pin db "+f.Sh(`docker inspect --format "{{slice .Name 1}}" `+current)+" --yes", "db")
	}
	followAdvice := func(variables, command string) {
		t.Helper()
		output := f.ShExit(2, variables+" "+command)
		t.Log(output)
		harness.AssertContains(t, output, "nothing was changed")
		f.Sh("export " + variables + "; " + regexp.MustCompile(`run: (.*)`).FindStringSubmatch(output)[1])
		if strings.Contains(output, "The pin follows") {
			movePinToCurrent()
		}
		assertNoRowLost("the advice of " + command)
	}
	assertNoRowLost("the first start")
	f.AwaitOutput(fleetServer, "rollcall overrides", "first copy")

	// The data is in an anonymous volume, and keeps that name from then on.
	followAdvice("TAG=2", "rollcall replace db -- "+run+"my/pg:2")
	volume := f.Sh(`docker inspect --format "{{range .Mounts}}{{.Name}}{{end}}" ` + current)
	f.Sh("id=" + current + "; docker stop $id; docker rm $id\n" +
		"docker run --rm -v /usr:/usr:ro -v " + volume + ":/old -v pgdata:/data --entrypoint cp my/pg:1 -a /old/db /data\n" +
		runUnlabelled + "-v pgdata:/data my/pg:1")

	// The predecessor has no label, so it takes no rows until it has been replaced.
	followAdvice("TAG=1", "rollcall replace db -- "+run+"-v pgdata:/data my/pg:1")
	followAdvice("TAG=2", "rollcall replace db -- "+run+"-v pgdata:/data my/pg:2")
	must.NoError(t, harness.WriteScript(filepath.Join(f.Home, "start.sh"), []byte("#!/bin/sh\n"+run+"-v pgdata:/data my/pg:$TAG\n")))
	followAdvice("TAG=1", "rollcall replace db -- ./start.sh")
	followAdvice("TAG=2", "rollcall replace db --compose") // The project has not created the running container.
	followAdvice("TAG=1", "rollcall replace db --compose")
	f.Sh("rollcall stop site-db-1 || [ $? = 5 ]; TAG=2 docker compose up -d")
	assertNoRowLost("rollcall stop and docker compose up")
	f.Sh("docker kill site-db-1; docker start site-db-1")
	assertNoRowLost("a crash")
}
