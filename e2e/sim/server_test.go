package sim

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

const (
	httpPort   = 8080
	xdsPort    = 18000
	gossipPort = 7946
)

// server is an EDS server, across its restarts.
type server struct {
	machine   *machine
	dataDir   string
	process   *process // The latest run.
	startedAt time.Time
	autoHTTPS eds.AutoHTTPS // Zero except in the simulation of automatic HTTPS.
}

func (w *world) newDataDir() string {
	dir, err := os.MkdirTemp(w.dir, "data-")
	w.must(err)
	return dir
}

// gossipSeeds returns the gossip addresses of the servers, except for the given one, which may be nil.
func (w *world) gossipSeeds(except *server) (seeds []string) {
	for _, s := range w.servers {
		if s != except {
			seeds = append(seeds, s.machine.at(gossipPort).String())
		}
	}
	return seeds
}

func (w *world) startServer(s *server) {
	m := s.machine
	w.tracef("the server on %s starts", m.name)
	s.startedAt = time.Now()
	s.process = w.runProcess(m, m.name, func(p *process) {
		w.moveDataDir(s)
		opts := eds.Options{
			HTTP:    m.at(httpPort),
			XDS:     m.at(xdsPort),
			Gossip:  m.at(gossipPort),
			Seeds:   w.gossipSeeds(s),
			DataDir: s.dataDir,
			Consul:  true,
			Logger:  p.logger,
		}
		if w.hasCA {
			opts.Machines = w.machineOptions(m, p)
			opts.AutoHTTPS = s.autoHTTPS
		}
		var err error
		for delay := time.Duration(0); w.sleepUnlessDone(p.ctx, delay); delay = time.Second {
			isDiskFull := p.net.DiskError() != nil
			s.startedAt = time.Now()
			w.blocking(func() { err = eds.Run(p.ctx, opts) })
			if !isDiskFull { // A server may refuse to start on a full disk. Its service manager then tries again.
				break
			}
		}
		if p.ctx.Err() == nil {
			w.serverHasExited(s, err)
		}
	})
}

// moveDataDir continues with a copy of the data directory, because a killed server's goroutines may still have the
// database locked.
func (w *world) moveDataDir(s *server) {
	// Virtual time advances only when a commit that the killed server had begun is complete. Its later commits fail.
	w.sleep(time.Millisecond)
	copyDir := w.newDataDir()
	entries, err := os.ReadDir(s.dataDir)
	w.must(err)
	for _, entry := range filter(entries, func(e fs.DirEntry) bool { return !e.IsDir() }) {
		content, err := os.ReadFile(filepath.Join(s.dataDir, entry.Name()))
		if errors.Is(err, fs.ErrNotExist) { // It was a temporary file.
			continue
		}
		w.must(err)
		w.must(os.WriteFile(filepath.Join(copyDir, entry.Name()), content, 0o600))
	}
	s.dataDir = copyDir
}

// machineOptions does what `rollcall eds --ip` does with the machine directory.
func (w *world) machineOptions(m *machine, p *process) eds.Machines {
	opts := eds.Machines{Join: true, SaveAuthority: m.dir.UpdateAuthority}
	if !m.dir.Joined() {
		opts.Here = func(ctx context.Context, server, token string) {
			_, err := m.dir.Join(ctx, joinclient.Options{Server: server, Token: token, Name: m.name})
			if err != nil {
				p.logger.Error("the server's own machine cannot join", "err", err)
			}
		}
		return opts
	}
	var err error
	opts.Authority, err = m.dir.Authority()
	w.must(err)
	opts.Keys, err = m.dir.GossipKeys()
	w.must(err)
	opts.Known = m.dir.KnownServers(m.addr)
	return opts
}

// stopServer sends SIGTERM, and waits for the exit.
func (w *world) stopServer(s *server) {
	s.process.terminate()
	w.await(s.process.exited)
	w.tracef("the server on %s has stopped", s.machine.name)
}

// backup is an archive of the first server's data.
type backup struct {
	archive []byte
	madeAt  time.Time
	values  map[*record]string // The operator's records at that time.
	// The endpoints that were containers at that time. The same service and address may be of another kind later.
	containers map[target]bool
}

func (w *world) makeBackup() {
	var archive bytes.Buffer
	var err error
	dir := w.servers[0].dataDir
	w.blocking(func() { err = eds.Backup(context.Background(), &archive, dir) })
	w.must(err)
	w.backup = &backup{
		archive:    archive.Bytes(),
		madeAt:     time.Now(),
		values:     make(map[*record]string),
		containers: make(map[target]bool),
	}
	for _, s := range w.slots {
		w.backup.containers[s.app.target()] = s.kind == inContainer
	}
	for _, r := range w.operator.records {
		w.backup.values[r] = r.settled
	}
	w.tracef("the operator makes a backup")
}

// restoreBackup replaces the data of the first server, which must have stopped.
func (w *world) restoreBackup() {
	s := w.servers[0]
	s.dataDir = w.newDataDir()
	var authority []byte
	var err error
	if w.hasCA {
		authority, err = s.machine.dir.Authority()
		w.must(err)
	}
	_, err = eds.Restore(bytes.NewReader(w.backup.archive), s.dataDir, authority)
	w.must(err)
}

// finishRestore adds the other servers once the restored one has settled, and confirms the restore.
func (w *world) finishRestore() {
	w.restoredAt = w.servers[0].startedAt
	for deadline := time.Now().Add(afterRestore + afterServerStart); time.Now().Before(deadline); {
		w.sleep(2 * time.Second)
		var status client.Status
		if w.ask(w.servers[0], "/status", &status) == nil && status.Settled {
			break
		}
	}
	if w.hasCA {
		w.confirmLoss("restored")
	}
	for _, s := range w.servers[1:] {
		if w.hasCA {
			w.must(s.machine.dir.Leave())
			w.join(s.machine)
		}
		w.startServer(s)
	}
}
