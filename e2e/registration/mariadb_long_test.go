package registration

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// edsMachine runs the EDS server and Envoy.
const edsMachine = "10.0.0.5"

const (
	mariaDBMachine = "10.0.0.9"
	// maxConnectErrors replaces MariaDB's default of 100, to save time.
	maxConnectErrors = 10
)

// startMariaDB is a script that runs a new database. MariaDB counts errors only for an address whose name it has been able
// to look up or to rule out, so the script keeps it from asking a DNS server, which it could not reach.
const startMariaDB = `echo "hosts: files" > nsswitch.conf; mount --bind nsswitch.conf /etc/nsswitch.conf
flags="--no-defaults --user=root --datadir=$PWD/data --innodb-log-file-size=4M --innodb-buffer-pool-size=16M"
mariadb-install-db $flags --skip-test-db
exec mariadbd $flags --userstat --socket=$PWD/socket --bind-address=10.0.0.9 --max-connect-errors=$1`

// mariaDB is a database on one of the manual's machines.
type mariaDB struct {
	*lan.Machines
	process *localfleet.Process
}

func newMariaDB(t *testing.T, m *lan.Machines) mariaDB {
	t.Helper()
	prereq.Program(t, "mariadbd", "mariadb-server-core")
	prereq.Program(t, "mariadb", "mariadb-client-core")
	must.NoError(t, os.WriteFile(filepath.Join(m.Home, "start.sh"), []byte(m.Renames.Replace(startMariaDB)), 0o600))
	db := mariaDB{m, m.StartOn(mariaDBMachine, fmt.Sprint("unshare --mount sh -e start.sh ", maxConnectErrors))}
	harness.AwaitLog(t, db.process, "ready for connections")
	return db
}

// administer runs SQL through the database's Unix socket, and returns the result.
func (db mariaDB) administer(sql string) string {
	db.T.Helper()
	must.NoError(db.T, os.WriteFile(filepath.Join(db.Home, "input.sql"), []byte(db.Renames.Replace(sql)), 0o600))
	client := db.StartOn(mariaDBMachine, "mariadb --no-defaults --socket=socket --skip-column-names < input.sql")
	return strings.TrimSpace(harness.AwaitExit(db.T, client, 0))
}

func (db mariaDB) counter(name string) int {
	db.T.Helper()
	value := db.administer("SELECT variable_value FROM information_schema.global_status WHERE variable_name = '" + name + "'")
	return must.Get(strconv.Atoi(value))(db.T)
}

// checkLikeTCP connects from the EDS server's machine without logging in, often enough to be blocked.
func (db mariaDB) checkLikeTCP() {
	db.T.Helper()
	dial := db.Dialer(edsMachine)
	for range 2 * maxConnectErrors {
		conn := must.Get(dial(db.T.Context(), "tcp", db.Addr(mariaDBMachine)+":3306"))(db.T)
		must.NoError(db.T, conn.(*net.TCPConn).CloseWrite())
		_, _ = io.Copy(io.Discard, conn) // MariaDB has counted the error by the time it closes the connection.
		_ = conn.Close()
	}
}

func TestReleaseMariaDBDoesNotBlockTheManualsHealthCheck(t *testing.T) {
	harness.Parallel(t)
	m := lan.New(t, edsMachine, mariaDBMachine)
	db := newMariaDB(t, m)
	db.administer(docs.CodeBlockWith(t, docs.RecipesPage, "sql", "CREATE USER"))
	options := m.Renames.Replace(docs.CodeBlockWith(t, docs.RecipesPage, "ini", "[client]"))
	must.NoError(t, os.WriteFile(filepath.Join(m.Home, "check.cnf"), []byte(options), 0o600))
	api := m.API(edsMachine)
	must.NoError(t, m.StartOn(edsMachine, m.ManualCommand(docs.ApplicationsPage, "rollcall eds --allow-address")).Await(harness.Context(t), api.Ready))
	envoy := m.StartOn(edsMachine, "rollcall envoy run --dynamic --tcp 127.0.0.1:3306=db")
	register := m.StartOn(edsMachine, m.ManualCommand(docs.RecipesPage, "rollcall register --service db")+" --health-interval 100ms --health-timeout 10s")
	m.AwaitEndpoint(register, api, "db", m.Addr(mariaDBMachine))
	harness.AwaitLog(t, envoy, "Envoy takes requests")

	must.NoError(t, register.Await(harness.Context(t), func(context.Context) error {
		logins := db.administer("SELECT total_connections FROM information_schema.user_statistics WHERE user = 'rollcall'")
		if n, _ := strconv.Atoi(logins); n < 4*maxConnectErrors {
			return fmt.Errorf("there have been %q checks", logins)
		}
		return nil
	}))
	if aborted := db.counter("Aborted_connects"); aborted != 0 {
		t.Errorf("MariaDB has counted %d failed connections", aborted)
	}
	const throughEnvoy = "mariadb --defaults-file=check.cnf --host=127.0.0.1 -e 'SELECT 6 * 7'"
	harness.AssertContains(t, harness.AwaitExit(t, m.StartOn(edsMachine, throughEnvoy), 0), "42")

	db.process.Kill()
	must.NoError(t, register.Await(harness.Context(t), func(ctx context.Context) error {
		s, err := api.Service(ctx, "db")
		if err == nil && len(s.Hosts) > 0 && s.Hosts[0].Served {
			err = fmt.Errorf("the dead database is still served: %+v", s.Hosts)
		}
		return err
	}))
}

func TestReleaseNoCheckMakesMariaDBBlockAMachine(t *testing.T) {
	harness.Parallel(t)
	m := lan.New(t, edsMachine, mariaDBMachine)
	db := newMariaDB(t, m)
	db.administer(docs.CodeBlockWith(t, docs.RecipesPage, "sql", "CREATE USER"))
	const login = "mariadb --no-defaults --host=10.0.0.9 --user=rollcall --password=PASSWORD -e 'SELECT 1'"
	db.checkLikeTCP() // This is the control.
	harness.AssertContains(t, harness.AwaitExit(t, m.StartOn(edsMachine, login), 1), "is blocked")

	api := m.API(edsMachine)
	server := m.StartOn(edsMachine, m.ManualCommand(docs.ApplicationsPage, "rollcall eds --allow-address")+" --consul")
	must.NoError(t, server.Await(harness.Context(t), api.Ready))
	const register = "rollcall register --service db --address 10.0.0.9:3306 --health-interval 100ms"
	const put = "curl -sSf --noproxy '*' -X PUT 127.0.0.1:8080"
	withConsul := func(check string) string {
		return put + `/v1/agent/service/register -d '{"Name":"db","Address":"10.0.0.9","Port":3306,"Check":{` + check +
			`,"Interval":"1s"}}'; sleep 600`
	}
	for name, script := range map[string]string{
		"consul.sh":          withConsul(`"TCP":"10.0.0.9:3306"`),
		"mistaken-consul.sh": withConsul(`"HTTP":"http://10.0.0.9:3306/"`),
		"mistaken-put.sh":    "while sleep 0.1; do " + put + `/register/db/10.0.0.9:3306 -d '{"health":"/"}' || true; done`,
	} {
		must.NoError(t, os.WriteFile(filepath.Join(m.Home, name), []byte(m.Renames.Replace(script)), 0o600))
	}
	for _, command := range []string{
		register, register + " --health /mistaken", register + " --health grpc --tag check=mistaken",
		"sh -e mistaken-put.sh", "sh -e consul.sh", "sh -e mistaken-consul.sh",
	} {
		t.Log(command)
		db.administer("FLUSH HOSTS")
		before := db.countConnectionAttempts()
		registrar := m.StartOn(edsMachine, command)
		must.NoError(t, registrar.Await(harness.ContextFor(t, 3*harness.Timeout), func(context.Context) error {
			if n := db.countConnectionAttempts() - before; n < 3*maxConnectErrors {
				return fmt.Errorf("there have been %d checks", n)
			}
			return nil
		}))
		if !strings.Contains(command, "mistaken") {
			must.NoError(t, registrar.Await(harness.Context(t), func(ctx context.Context) error {
				s, err := api.Service(ctx, "db")
				if err == nil && !slices.ContainsFunc(s.Hosts, func(h localfleet.Host) bool { return h.Served }) {
					err = fmt.Errorf("the database is not served: %+v", s.Hosts)
				}
				return err
			}))
		}
		harness.AwaitExit(t, m.StartOn(edsMachine, login), 0)
		harness.KillGroup(registrar)
	}
}

// countConnectionAttempts returns how many TCP connections the database's machine has answered or accepted. A knock ends with
// a reset, which the kernel counts as a failed attempt.
func (db mariaDB) countConnectionAttempts() int {
	const script = `awk '/^Tcp: [0-9]/ { print $7 + $8 }' /proc/net/snmp`
	return must.Get(strconv.Atoi(strings.TrimSpace(db.Script(mariaDBMachine, script))))(db.T)
}
