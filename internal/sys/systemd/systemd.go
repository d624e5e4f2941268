// Package systemd tells the service manager that started this process how far it is, as
// sd_notify(3) defines it, and restarts services.
package systemd

import (
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

// sendTimeout bounds a message: a manager that reads none must not stop anything.
const sendTimeout = time.Second

// Manager is the service manager. The nil Manager is none.
type Manager struct {
	conn *net.UnixConn

	// Watchdog is within which time the manager wants to hear that this process works; 0: it
	// does not ask.
	Watchdog time.Duration
}

// Open returns the manager of this process, nil if it has none. It takes the manager's variables
// out of the environment, so that programs that this process starts do not speak for it.
func Open() *Manager {
	path, watchdog, pid := os.Getenv("NOTIFY_SOCKET"), os.Getenv("WATCHDOG_USEC"), os.Getenv("WATCHDOG_PID")
	for _, name := range []string{"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"} {
		_ = os.Unsetenv(name) // fails for an empty name alone
	}
	if path == "" {
		return nil
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return nil // no manager listens, and so none waits
	}
	m := &Manager{conn: conn}
	if usec, err := strconv.ParseInt(watchdog, 10, 64); err == nil && (pid == "" || pid == strconv.Itoa(os.Getpid())) {
		m.Watchdog = time.Duration(usec) * time.Microsecond
	}
	return m
}

// Tell sends lines such as READY=1. Any goroutine may call it.
func (m *Manager) Tell(lines ...string) {
	if m == nil {
		return
	}
	_ = m.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	_, _ = m.conn.Write([]byte(strings.Join(lines, "\n"))) // no one else could be notified
}

// Close ends the connection to the manager.
func (m *Manager) Close() {
	if m != nil {
		_ = m.conn.Close() // nothing is buffered
	}
}

// Status is the line that systemctl status shows, without the line breaks that would end it.
func Status(text string) string { return "STATUS=" + strings.Join(strings.Fields(text), " ") }

// Extend is the line that asks for as much more time to start or to stop.
func Extend(d time.Duration) string {
	return "EXTEND_TIMEOUT_USEC=" + strconv.FormatInt(d.Microseconds(), 10)
}

// The other lines.
const (
	Ready    = "READY=1"
	Stopping = "STOPPING=1"
	Alive    = "WATCHDOG=1"

	// Late is said with Ready by what counts as started, but does not serve yet. The error is that
	// of a timeout, and systemctl status shows it until OnTime.
	Late   = "ERRNO=110"
	OnTime = "ERRNO=0"
)

// Beat returns a channel that receives as often as the manager wants to hear Alive, and what ends
// it. The channel is nil if it does not ask.
func (m *Manager) Beat() (beat <-chan time.Time, stop func()) {
	if m == nil || m.Watchdog <= 0 {
		return nil, func() {}
	}
	t := time.NewTicker(m.Watchdog / 3)
	return t.C, t.Stop
}
