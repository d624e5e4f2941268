//go:build long

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	mariaDBMachine = "10.0.0.9"
	// maxConnectErrors replaces MariaDB's default of 100, to save time.
	maxConnectErrors = 5
)

// startMariaDB is a script that runs a new database. MariaDB counts errors only for an address whose name it has been able
// to look up or to rule out, so the script keeps it from asking a DNS server, which it could not reach.
const startMariaDB = `echo "hosts: files" > nsswitch.conf; mount --bind nsswitch.conf /etc/nsswitch.conf
flags="--no-defaults --user=root --datadir=$PWD/data --innodb-log-file-size=4M --innodb-buffer-pool-size=16M"
mariadb-install-db $flags --skip-test-db
exec mariadbd $flags --userstat --socket=$PWD/socket --bind-address=10.0.0.9 --max-connect-errors=$1`

// mariaDB is a database on one of the manual's machines.
type mariaDB struct {
	*readmeHosts
	process *localfleet.Process
}

func newMariaDB(t *testing.T, m *readmeHosts) mariaDB {
	t.Helper()
	prereq.Program(t, "mariadbd", "mariadb-server-core")
	prereq.Program(t, "mariadb", "mariadb-client-core")
	must(t, 0, os.WriteFile(filepath.Join(m.home, "start.sh"), []byte(m.renames.Replace(startMariaDB)), 0o600))
	db := mariaDB{m, m.startOn(mariaDBMachine, fmt.Sprint("unshare --mount sh -e start.sh ", maxConnectErrors))}
	awaitLog(t, db.process, "ready for connections")
	return db
}

// administer runs SQL through the database's Unix socket, and returns the result.
func (db mariaDB) administer(sql string) string {
	db.t.Helper()
	must(db.t, 0, os.WriteFile(filepath.Join(db.home, "input.sql"), []byte(db.renames.Replace(sql)), 0o600))
	client := db.startOn(mariaDBMachine, "mariadb --no-defaults --socket=socket --skip-column-names < input.sql")
	return strings.TrimSpace(awaitExit(db.t, client, 0))
}

func (db mariaDB) counter(name string) int {
	db.t.Helper()
	value := db.administer("SELECT variable_value FROM information_schema.global_status WHERE variable_name = '" + name + "'")
	return mustFunc(strconv.Atoi(value))(db.t)
}

// checkLikeTCP connects from the EDS server's machine without logging in, often enough to be blocked.
func (db mariaDB) checkLikeTCP() {
	db.t.Helper()
	dial := db.network.Dialer(db.index[fleetServer])
	for range 2 * maxConnectErrors {
		conn := mustFunc(dial(db.t.Context(), "tcp", db.addr(mariaDBMachine)+":3306"))(db.t)
		must(db.t, 0, conn.(*net.TCPConn).CloseWrite())
		_, _ = io.Copy(io.Discard, conn) // MariaDB has counted the error by the time it closes the connection.
		_ = conn.Close()
	}
}

func TestLongMariaDBDoesNotBlockTheManualsHealthCheck(t *testing.T) {
	t.Parallel()
	m := newReadmeHosts(t, fleetServer, mariaDBMachine)
	db := newMariaDB(t, m)
	db.administer(codeBlockWith(t, applicationsReference, "sql", "CREATE USER"))
	options := m.renames.Replace(codeBlockWith(t, applicationsReference, "ini", "[client]"))
	must(t, 0, os.WriteFile(filepath.Join(m.home, "check.cnf"), []byte(options), 0o600))
	api := m.api(fleetServer)
	must(t, 0, m.startOn(fleetServer, m.line("rollcall eds --allow-address")).Await(testContext(t, waitTimeout), api.Ready))
	envoy := m.startOn(fleetServer, "rollcall envoy run --dynamic --tcp 127.0.0.1:3306=db")
	register := m.startOn(fleetServer, m.line("rollcall register --service db")+" --health-interval 100ms --health-timeout 10s")
	m.awaitEndpoint(register, api, "db", m.addr(mariaDBMachine))
	awaitLog(t, envoy, "Envoy takes requests")

	must(t, 0, register.Await(testContext(t, waitTimeout), func(context.Context) error {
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
	assertMentions(t, awaitExit(t, m.startOn(fleetServer, throughEnvoy), 0), "42")

	db.process.Kill()
	must(t, 0, register.Await(testContext(t, waitTimeout), func(ctx context.Context) error {
		s, err := api.Service(ctx, "db")
		if err == nil && len(s.Hosts) > 0 && s.Hosts[0].Served {
			err = fmt.Errorf("the dead database is still served: %+v", s.Hosts)
		}
		return err
	}))
}

func TestLongMariaDBBlocksTCPChecksUnlessItHasNoHostCache(t *testing.T) {
	t.Parallel()
	m := newReadmeHosts(t, fleetServer, mariaDBMachine)
	db := newMariaDB(t, m)
	db.administer(codeBlockWith(t, applicationsReference, "sql", "CREATE USER"))
	const login = "mariadb --no-defaults --host=10.0.0.9 --user=rollcall --password=PASSWORD -e 'SELECT 1'"
	db.checkLikeTCP()
	assertMentions(t, awaitExit(t, m.startOn(fleetServer, login), 1), "is blocked")
	db.administer("SET GLOBAL host_cache_size = 0")
	db.checkLikeTCP()
	awaitExit(t, m.startOn(fleetServer, login), 0)
}
