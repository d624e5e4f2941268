package install

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (

	// The image has only this script and its users. Read-only mounts provide a shell, and PostgreSQL at PREFIX.
	startPostgres = `#!/bin/sh
set -e
PATH=PREFIX/bin:$PATH
if [ -e /data/db ]; then
	rm -f /data/db/postmaster.pid
elif [ -n "$PRIMARY" ]; then
	pg_basebackup -R -c fast -d "$PRIMARY" -D /data/db
else
	initdb --no-sync --auth trust /data/db
	printf 'host all all all trust\nhost replication all all trust\n' >>/data/db/pg_hba.conf
fi
exec postgres -D /data/db -c listen_addresses=* -c unix_socket_directories= -c shared_buffers=16MB -c cluster_name=$COPY
`
	importPostgres = `mkdir -p pg/etc pg/data; chown 999 pg/data; chmod 755 pg pg/etc
echo "postgres:x:999:999::/:/bin/sh" >pg/etc/passwd; chmod 644 pg/etc/passwd; ln -s usr/bin usr/lib usr/lib64 pg
tar -C pg -c . | docker import -c 'CMD ["/start"]' -c "USER 999" -c "EXPOSE 5432" -c "STOPSIGNAL SIGINT" - my/pg`
	postgresMounts = "-v /usr:/usr:ro -v PREFIX:PREFIX:ro"

	// Both machines have this file, so their containers have the same name.
	databaseComposeFile = `name: site
services:
  db:
    image: my/pg
    container_name: db
    restart: unless-stopped
    network_mode: bridge
    environment: {COPY: NAME}
    volumes: ["/usr:/usr:ro", "PREFIX:PREFIX:ro", "data:/data"]
    labels: {rollcall.service: db}
    ports: ["ADDRESS::5432"]
volumes: {data: }
`
	// The writer tries the tcp entry of 0.10.0 and the service's own address, and logs each row that is confirmed.
	databaseWriter = `#!/bin/sh
while sleep 0.3; do
	for host in 169.254.80.81 169.254.86.62; do
		row=$(cat /proc/sys/kernel/random/uuid)
		sql -h $host -c "CREATE TABLE IF NOT EXISTS t (r text)" -c "INSERT INTO t VALUES ('$row')" 2>/dev/null && echo $row >>/root/confirmed
	done
done
`
	writerUnit = "[Service]\nExecStart=/usr/local/bin/write-rows\n[Install]\nWantedBy=multi-user.target\n"
	sqlClient  = "#!/bin/sh\nPGCONNECT_TIMEOUT=3 exec timeout ${LIMIT:-10} PREFIX/bin/psql -qAt -v ON_ERROR_STOP=1 -U postgres \"$@\"\n"

	askForName = ` -c "SHOW cluster_name"`
	askDB      = "sql -h 169.254.86.62" + askForName
	// psql exits with 2 if it cannot connect.
	failToAskDB = "for i in 1 2 3 4 5; do code=0; " + askDB + " || code=$?; [ $code = 2 ]; done"
)

// databaseFleet has PostgreSQL as the service db on web-1, and later a second copy on web-2. Both machines keep writing to db.
type databaseFleet struct {
	*productionFleet
	prefix string // Where PostgreSQL is installed.
}

// TestReleaseSecondCopyOfADatabaseGetsNoConnection begins with the last release. Each stage builds on the ones before it.
func TestReleaseSecondCopyOfADatabaseGetsNoConnection(t *testing.T) {
	harness.Parallel(t)
	f := newDatabaseFleet(t)
	defer func() {
		if t.Failed() {
			t.Log(f.web1.sh("docker ps -a; ip -br address; docker inspect -f '{{json .NetworkSettings}}' db; docker logs --tail 20 db 2>&1"))
		}
	}()
	for _, s := range []stage{
		{name: "upgrade, and start a second copy", do: f.upgradeAndStartSecondCopy},
		{name: "declare the protocol", do: f.declareProtocol},
		{name: "keep a session open", do: f.keepSessionOpen},
		{name: "stop and update the first copy", do: f.stopAndUpdate},
		{name: "restart everything", do: f.restartEverything},
		{name: "partition the machines", do: f.partition},
		{name: "cut the power", do: f.cutPower},
	} {
		f.logf("%s", s.name)
		s.do()
		f.assertOnlyFirstCopyHasRows()
	}
	f.promoteStandby()
	f.moveOffLostMachine()
	f.restore()
	f.restoreOutdatedPin()
}

func newDatabaseFleet(t *testing.T) databaseFleet {
	prereq.Program(t, "iptables", "iptables")
	app := filepath.Join(t.TempDir(), "release")
	harness.GoBuild(t, "e2e/testdata/release", app)
	compose := harness.FetchCondaBinary(t, "docker-compose")
	prefix := filepath.Dir(filepath.Dir(harness.FetchCondaBinary(t, "postgres")))
	oldPackages := []string{lastReleaseDeb(t), lastReleaseEnvoyDeb(t, filepath.Dir(harness.LastRelease(t)))}
	envoyDeb(t) // Other tests wait while this one has its machines, so everything is built first.
	systemd.Reserve(t)

	f := databaseFleet{rentProductionMachines(t, app), prefix}
	for name, m := range map[string]*rentedMachine{"first": f.web1, "second": f.web2} {
		for _, deb := range oldPackages {
			copyToMachine(t, m.Machine, "/root/old", deb)
		}
		fill := strings.NewReplacer("PREFIX", prefix, "NAME", name, "ADDRESS", f.Addr(m.host))
		for path, text := range map[string]string{
			"/root/pg/start": startPostgres, "/root/compose.yaml": databaseComposeFile, "/usr/bin/sql": sqlClient,
			"/usr/local/bin/write-rows": databaseWriter, "/etc/systemd/system/writer.service": writerUnit,
		} {
			must.NoError(t, m.Write(harness.Context(t), path, 0o755, []byte(fill.Replace(text))))
		}
		m.sh("mkdir -p /usr/local/lib/docker/cli-plugins; ln -sf " + compose + " /usr/local/lib/docker/cli-plugins/")
		// As with Docker's own unit, it is left to dockerd to stop the containers.
		m.sh(`sed -i '/^Delegate=/a KillMode=process' /etc/systemd/system/docker.service; systemctl daemon-reload`)
		m.sh(importPostgres)
		m.sh("dpkg -i old/*.deb; echo 'tcp: [169.254.80.81:5432=db]' >>/etc/rollcall/calls/envoy.yaml")
	}
	f.web1.sh("rollcall init --ip 10.0.0.5 --domain example.org")
	invitation := strings.Fields(f.web1.sh(f.pageCommand("rollcall invite") + " --yes"))
	f.web2.sh("rollcall join 10.0.0.5 " + invitation[len(invitation)-1] + "; rollcall init")
	f.onBothMachines(docs.Command(t, docs.DatabasesPage, "rollcall init --calls"))
	f.web1.sh("docker compose up -d")
	f.onBothMachines("touch confirmed; systemctl enable --now writer")
	f.awaitRows(f.web1, f.web2)
	f.web1.sh("rollcall backup --data-dir /var/lib/rollcall before-the-pin.tar.gz")
	return f
}

// awaitRows waits until each machine's writer has stored further rows.
func (f databaseFleet) awaitRows(machines ...*rentedMachine) {
	f.T.Helper()
	for _, m := range machines {
		m.awaitSuccess(fmt.Sprintf("[ $(wc -l <confirmed) -gt $((%s + 5)) ]", m.sh("wc -l <confirmed")))
	}
}

// inContainer returns the command that queries the PostgreSQL of a container directly.
func (f databaseFleet) inContainer(name, query string) string {
	return fmt.Sprintf(`docker exec %s %s/bin/psql -qAth 127.0.0.1 -c "%s"`, name, f.prefix, query)
}

func (f databaseFleet) assertOnlyFirstCopyHasRows() {
	f.T.Helper()
	f.awaitRows(f.web1, f.web2)
	confirmed := strings.Fields(f.web1.sh("cat confirmed") + "\n" + f.web2.sh("cat confirmed"))
	stored := f.web1.sh(f.inContainer("db", "SELECT r FROM t"))
	for _, row := range confirmed {
		if !strings.Contains(stored, row) {
			f.T.Fatalf("the first copy lacks the confirmed row %s", row)
		}
	}
	if tables := f.web2.sh(f.inContainer("db", "SELECT count(*) FROM pg_tables WHERE tablename = 't'")); tables != "0" {
		f.T.Fatal("a writer has reached the second copy")
	}
	f.logf("the first copy has all %d confirmed rows, and no writer has reached the second", len(confirmed))
}

// assertUnreachable checks that a machine's connections to db fail, although its Envoy runs and the second copy is healthy.
func (f databaseFleet) assertUnreachable(m *rentedMachine) {
	f.T.Helper()
	f.web2.awaitSuccess("rollcall hosts db --server 10.0.0.6 | grep 'may differ'; " + f.inContainer("db", "SELECT 1"))
	m.awaitSuccess("ss -Hltn | grep 169.254.80.80:18081")
	m.sh(failToAskDB)
}

// statusAt returns the command that prints the status of the machine's own server, whether or not it has problems.
func statusAt(m *rentedMachine) string { return "(rollcall status --server " + m.host + " || true)" }

func (f databaseFleet) upgradeAndStartSecondCopy() {
	f.openSession("upgrade", "169.254.80.81")
	f.onBothMachines(f.pageCommand("apt install"))
	f.web1.sh("systemctl restart rollcall-eds")
	f.web1.awaitSuccess("rollcall set db --protocol tcp --server 10.0.0.5 --dry-run 2>&1 | grep 'runs 0.10.0'")
	f.web2.sh("systemctl restart rollcall-eds")
	f.onBothMachines("systemctl restart rollcall-agent")
	f.web1.awaitSuccess("rollcall overrides | grep 'first copy'")
	f.web1.sh("rollcall backup --data-dir /var/lib/rollcall before-the-move.tar.gz")
	f.web2.sh("docker compose up -d")
	f.web1.awaitSuccess(statusAt(f.web1) + " | grep 'the second copy db@web-2 gets no connections'")
	f.assertSessionIsOpen("upgrade")
}

func (f databaseFleet) declareProtocol() {
	labels := strings.Split(docs.CodeBlockWith(f.T, docs.DatabasesPage, "yaml", "labels"), "\n")[1]
	f.onBothMachines("sed -i 's/labels: .*/" + strings.TrimSpace(labels) + "/' compose.yaml; docker compose up -d")
	f.web1.awaitSuccess("rollcall services | grep 'call it at 169.254.86.62'")
	f.web1.awaitSuccess(statusAt(f.web1) + " | grep 'systemctl reload rollcall-calls'")
	f.awaitRows(f.web2)
	f.openSession("reload", "169.254.80.81")
	f.onBothMachines("systemctl reload rollcall-calls")
	for _, m := range []*rentedMachine{f.web1, f.web2} {
		m.awaitSuccess(f.fromContainer("db", "169.254.86.62") + " | grep -x first")
	}
	f.assertSessionIsOpen("reload")
	f.web1.awaitSuccess("! " + statusAt(f.web1) + " | grep 'systemctl reload'")
	f.web1.mentions("curl -sSi -H 'Host: db' http://169.254.80.80/", "404 Not Found")
}

// fromContainer returns the command with which a new container asks a service for the name of its copy.
func (f databaseFleet) fromContainer(service, address string) string {
	return fmt.Sprintf("docker run --rm -e PGCONNECT_TIMEOUT=3 %s --add-host %s:%s my/pg %s/bin/psql -qAth %[2]s%[5]s",
		strings.ReplaceAll(postgresMounts, "PREFIX", f.prefix), service, address, f.prefix, askForName)
}

// runPostgres starts a copy of another service. flags must publish its port.
func (f databaseFleet) runPostgres(m *rentedMachine, name, flags string) {
	m.sh(fmt.Sprintf("docker run -d --name %s -e COPY=%[1]s %s %s my/pg", name, strings.ReplaceAll(postgresMounts, "PREFIX", f.prefix), flags))
}

// openSession starts a client on web-2 that repeats a query on one connection, and exits if that breaks.
func (f databaseFleet) openSession(name, host string) {
	f.web2.sh(fmt.Sprintf(`systemd-run --unit session-%s -E LIMIT=1h sh -c 'yes "SELECT pg_sleep(0.2), 1;" | sql -h %s >/root/%[1]s.log'`, name, host))
	f.web2.awaitSuccess("[ -s " + name + ".log ]")
}

func (f databaseFleet) assertSessionIsOpen(name string) {
	f.T.Helper()
	f.web2.awaitSuccess(fmt.Sprintf("[ $(wc -l <%s.log) -gt $((%s + 5)) ]", name, f.web2.sh("wc -l <"+name+".log")))
	f.web2.sh("systemctl is-active session-" + name + "; systemctl stop session-" + name)
}

func (f databaseFleet) keepSessionOpen() {
	f.openSession("routine", "169.254.86.62")
	f.runPostgres(f.web2, "wiki", "-p 10.0.0.6::5432 -l rollcall.service=wiki-db -l rollcall.protocol=tcp")
	f.web2.awaitSuccess(f.fromContainer("wiki-db", calls.AddressOf("wiki-db").String()) + " | grep -x wiki")
	for _, m := range []*rentedMachine{f.web1, f.web2} {
		m.sh("systemctl restart rollcall-eds")
		m.awaitSuccess("rollcall hosts db --server " + m.host)
	}
	// A chain that is replaced keeps its connections for ten minutes, so an open session alone proves too little.
	f.web2.mentions("curl -sS 'http://127.0.0.1:9911/stats?filter=total_(filter_chains|listeners)_draining'",
		"total_filter_chains_draining: 0", "total_listeners_draining: 0")
	f.web2.sh("systemctl reload rollcall-calls")
	time.Sleep(15 * time.Second) // An Envoy that overlooked the session would exit within this time, and no event marks its end.
	f.assertSessionIsOpen("routine")
	f.web2.sh("docker rm -f wiki; rollcall unpin wiki-db --yes")
}

func (f databaseFleet) stopAndUpdate() {
	f.web1.mentions("! rollcall pin db db@web-2 --yes", "db@web-1", "still running")
	f.web1.mentions("! rollcall replace db --compose", "only one copy of db", "docker compose up -d db")
	f.web1.sh("docker compose stop")
	f.assertUnreachable(f.web1)
	status := f.web1.mentions(statusAt(f.web1), "bring db@web-1 back into service")
	for _, harmful := range []string{"unpin", "rollcall pin", "tcp-pool"} {
		if strings.Contains(status, harmful) {
			f.T.Errorf("the status advises %q:\n%s", harmful, status)
		}
	}
	f.web1.sh("docker compose up -d --force-recreate")
}

func (f databaseFleet) restartEverything() {
	f.onBothMachines("systemctl stop rollcall-eds rollcall-agent rollcall-calls docker")
	f.web2.sh("systemctl start docker rollcall-calls rollcall-agent rollcall-eds")
	f.web1.sh("systemctl start docker rollcall-calls rollcall-agent rollcall-eds")
}

func (f databaseFleet) setOffline(m *rentedMachine, isOffline bool) {
	must.NoError(f.T, f.Network.Cut(f.T.Context(), f.Index[m.host], isOffline))
}

func (f databaseFleet) awaitFirstCopyIsLost() {
	f.T.Helper()
	f.web2.awaitSuccess("rollcall hosts db --server 10.0.0.6 -o json | grep -m 1 '\"served\": 0'")
}

func (f databaseFleet) partition() {
	f.setOffline(f.web1, true)
	f.awaitFirstCopyIsLost()
	f.assertUnreachable(f.web2)
	f.awaitRows(f.web1)
	f.setOffline(f.web1, false)
}

// cutPower lets the machine of the second copy boot while the other is still off.
func (f databaseFleet) cutPower() {
	f.setOffline(f.web1, true)
	f.bootAfterPowerCut(f.web2)
	f.assertUnreachable(f.web2)
	f.bootAfterPowerCut(f.web1)
	f.setOffline(f.web1, false)
}

func (f databaseFleet) bootAfterPowerCut(m *rentedMachine) {
	f.Script(m.host, "nft flush ruleset; ip link delete docker0") // The namespace outlives the reboot.
	must.NoError(f.T, m.Reboot(harness.ContextFor(f.T, 3*harness.Timeout)))
}

func (f databaseFleet) promoteStandby() {
	f.logf("promote a standby")
	flags := "-l rollcall.service=pair -l rollcall.protocol=tcp-pool --health-interval 1s --health-retries 1 --health-cmd " +
		`'[ $(` + f.prefix + `/bin/psql -qAth 127.0.0.1 -c "SELECT pg_is_in_recovery()") = f ]'`
	ask := "sql -h " + calls.AddressOf("pair").String() + askForName
	f.runPostgres(f.web1, "primary", flags+" -p 10.0.0.5:5433:5432")
	f.web2.awaitSuccess(ask)
	f.runPostgres(f.web2, "standby", flags+" -p 10.0.0.6::5432 -e 'PRIMARY=host=10.0.0.5 port=5433'")
	f.web2.awaitSuccess(f.inContainer("standby", "SELECT 1"))
	f.web2.sh("for i in $(seq 10); do " + ask + " | grep -x primary; done")
	f.web1.sh("docker stop primary")
	f.web2.sh(f.inContainer("standby", "SELECT pg_promote()"))
	f.web1.awaitSuccess(ask + " | grep -x standby")
}

func (f databaseFleet) moveOffLostMachine() {
	f.logf("move the database off a lost machine")
	f.assertOnlyFirstCopyHasRows()
	f.setOffline(f.web1, true)
	f.awaitFirstCopyIsLost()
	f.web2.sh(docs.Command(f.T, docs.DatabasesPage, "rollcall pin db"))
	f.web2.awaitSuccess(askDB + " | grep -x second")
	f.setOffline(f.web1, false)
	f.web1.awaitSuccess(askDB + " | grep -x second")
	f.web2.awaitSuccess(statusAt(f.web2) + " | grep 'the second copy db@web-1 gets no connections'")
}

// restore stops the copy that is pinned by now, so that the restored server finds only the outdated one running. The other
// server stays off, because it would bring the pin back by itself.
func (f databaseFleet) restore() {
	f.logf("restore a backup from before the pin")
	outdatedRows := f.web1.sh(f.inContainer("db", "SELECT count(*) FROM t"))
	f.web2.sh("docker compose stop")
	f.onBothMachines("systemctl stop rollcall-eds")
	f.web1.sh("rollcall restore --data-dir /var/lib/rollcall before-the-pin.tar.gz; systemctl start rollcall-eds")
	f.web1.awaitSuccess("rollcall dismiss restored")
	f.web2.awaitSuccess("rollcall join") // Its timer would fetch the new gossip key within two minutes.
	f.web1.awaitSuccess(statusAt(f.web1) + " | grep 'the second copy db@web-1 gets no connections'")
	f.web1.sh(failToAskDB)
	f.web2.sh("docker compose start")
	f.web1.awaitSuccess(askDB + " | grep -x second")
	if rows := f.web1.sh(f.inContainer("db", "SELECT count(*) FROM t")); rows != outdatedRows {
		f.T.Errorf("the outdated copy had %s rows, and now has %s", outdatedRows, rows)
	}
}

// restoreOutdatedPin loses the database that knows of the move, so that the pin is the backup's, and selects the outdated copy.
// The backup has never seen the copy that has the data.
func (f databaseFleet) restoreOutdatedPin() {
	f.logf("restore a backup from before the move, without the current database")
	outdatedRows := f.web1.sh(f.inContainer("db", "SELECT count(*) FROM t"))
	f.web1.sh("systemctl stop rollcall-eds; rm /var/lib/rollcall/rollcall.db")
	f.web1.sh("rollcall restore --data-dir /var/lib/rollcall before-the-move.tar.gz; systemctl start rollcall-eds")
	// web-2 lacks the new gossip key, so the server sees only the outdated copy at first.
	f.web1.awaitSuccess(statusAt(f.web1) + " | grep 'the pin to db@web-1 comes from a backup'")
	f.web1.awaitSuccess(failToAskDB)
	f.web2.awaitSuccess("rollcall join")
	f.web1.awaitSuccess(statusAt(f.web1) + " | grep 'running: db@web-1.*db@web-2'")
	f.web1.awaitSuccess("rollcall dismiss restored")
	f.web1.awaitSuccess(failToAskDB)
	if rows := f.web1.sh(f.inContainer("db", "SELECT count(*) FROM t")); rows != outdatedRows {
		f.T.Errorf("the outdated copy had %s rows, and now has %s", outdatedRows, rows)
	}
	f.web1.sh("docker compose stop")
	f.web1.awaitSuccess(docs.Command(f.T, docs.DatabasesPage, "rollcall pin db"))
	f.web1.awaitSuccess(askDB + " | grep -x second")
}
