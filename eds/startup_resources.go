package eds

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/shutdown"
	"github.com/rollcall-fleet/rollcall/eds/internal/status/notify"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// dbLockTimeout is how long to wait for the database, which a previous process may still be closing. If one of the
// ports is in use too, the other process is not about to exit, so the short timeout applies.
const (
	dbLockTimeout      = 5 * time.Second
	shortDBLockTimeout = 10 * time.Millisecond
)

// exclusiveResources holds the database and the ports, which only one EDS server can use at a time.
type exclusiveResources struct {
	db        *database.DB
	http, xds net.Listener
	dnsUDP    *net.UDPConn // Nil if DNS is disabled.
	dnsTCP    net.Listener
	consul    net.Listener // Nil unless Consul's API has a port of its own.
}

// acquire opens the exclusive resources, and registers their release with stops. Its error lists everything that is in
// use, so that a second server on the same machine can be configured in one step.
func acquire(opts Options, stops *shutdown.Stopper, catcher panics.Catcher) (a exclusiveResources, err error) {
	var errs [6]error
	if a.http, errs[0] = listen(stops.Host, "HTTP", opts.HTTP); errs[0] == nil {
		stops.Add("http port", closeFunc(a.http))
	}
	if a.xds, errs[1] = listen(stops.Host, "XDS", opts.XDS); errs[1] == nil {
		stops.Add("xds port", closeFunc(a.xds))
	}
	if a.dnsUDP, a.dnsTCP, errs[2] = listenDNS(stops.Host, opts.DNS.Address); a.dnsTCP != nil {
		stops.Add("dns port", func() error { return errors.Join(closeFunc(a.dnsUDP)(), closeFunc(a.dnsTCP)()) })
	}
	if opts.ConsulHTTP.IsValid() {
		if a.consul, errs[3] = listen(stops.Host, "ConsulHTTP", opts.ConsulHTTP); errs[3] == nil {
			stops.Add("consul port", closeFunc(a.consul))
		}
	}
	errs[4] = checkPortFree(stops.Host, "Gossip", opts.Gossip)
	wait := dbLockTimeout
	if errors.Join(errs[:5]...) != nil {
		wait = shortDBLockTimeout
	}
	if a.db, errs[5] = openDB(stops.Host, opts, wait, catcher); errs[5] == nil {
		stops.Add("database", a.db.Close)
	}
	return a, errors.Join(errs[:]...)
}

func openDB(host hostos.OS, opts Options, wait time.Duration, catcher panics.Catcher) (*database.DB, error) {
	db, err := database.Open(database.Options{
		Dir:         opts.DataDir,
		LockTimeout: wait,
		Recover:     opts.Recover,
		Logger:      opts.Logger,
		Panics:      catcher,
		Buckets:     bucketNames(),
		DiskError:   host.SimulatedDiskError,
	})
	if errors.Is(err, database.ErrInUse) {
		advice := "give each server its own"
		if pid, found := database.LockHolder(opts.DataDir); found {
			advice += fmt.Sprintf(", or stop that server, which is process %d", pid)
		}
		return nil, opterr.Errorf("%s %s is in use by another EDS server: %s", opterr.Name("DataDir"), opts.DataDir, advice)
	}
	return db, err
}

// bucketNames returns the buckets by which a database is recognized as rollcall's.
func bucketNames() []string {
	return append(slices.Concat(override.BucketNames(), joinserver.BucketNames()),
		regstore.Bucket, string(checkpoint.LegacyBucket), history.Bucket, notify.Bucket)
}

func listen(host hostos.OS, name string, addr netip.AddrPort) (net.Listener, error) {
	lis, err := host.Listen("tcp", addr.String())
	if err != nil {
		return nil, opterr.ListenError(opterr.Name(name), addr, err)
	}
	return lis, nil
}

// checkPortFree returns an error if addr is in use for UDP or TCP. The gossip port is only opened later, because gossip
// needs the members that are stored in the database.
func checkPortFree(host hostos.OS, name string, addr netip.AddrPort) error {
	lis, err := listen(host, name, addr)
	if err != nil {
		return err
	}
	if host.IsSimulated() { // A simulated gossip port is opened for TCP and UDP together.
		return lis.Close()
	}
	udp, err := net.ListenPacket("udp", addr.String())
	if err != nil {
		return errors.Join(opterr.ListenError(opterr.Name(name), addr, err), lis.Close())
	}
	return errors.Join(udp.Close(), lis.Close())
}

// closeFunc returns a function that closes lis, and ignores the error if its server has closed it already.
func closeFunc(lis io.Closer) func() error {
	return func() error {
		if err := lis.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			return err
		}
		return nil
	}
}
