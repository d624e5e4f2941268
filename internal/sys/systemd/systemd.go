// Package systemd reports this process's status to the service manager using the sd_notify(3) protocol. It also formats
// logs for the journal, and controls units through systemctl.
package systemd

import (
	"net"
	"os"
	"path"
	"strconv"
	"strings"
	"time"
)

// sendTimeout limits each send, so that a manager that stops reading cannot block this process.
const sendTimeout = time.Second

// Manager is a connection to the service manager. The methods of a nil Manager do nothing.
type Manager struct {
	conn *net.UnixConn

	// Watchdog is the longest time that the manager allows between Alive messages. It is zero if the watchdog is
	// disabled.
	Watchdog time.Duration
}

// Open connects to this process's service manager, or returns nil if there is none. It removes the manager's variables
// from the environment, so that child processes do not send notifications on its behalf.
func Open() *Manager {
	socket, watchdog, pid := os.Getenv("NOTIFY_SOCKET"), os.Getenv("WATCHDOG_USEC"), os.Getenv("WATCHDOG_PID")
	for _, name := range []string{"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"} {
		_ = os.Unsetenv(name) // This only fails for an empty name.
	}
	if socket == "" {
		return nil
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		return nil // No manager is listening, so none is waiting for notifications.
	}
	m := &Manager{conn: conn}
	if usec, err := strconv.ParseInt(watchdog, 10, 64); err == nil && (pid == "" || pid == strconv.Itoa(os.Getpid())) {
		m.Watchdog = time.Duration(usec) * time.Microsecond
	}
	return m
}

// Unit returns the name of the service unit that this process runs in, or "" if that is unknown. m may be nil.
func (m *Manager) Unit() string {
	if m == nil {
		return ""
	}
	return CurrentUnit()
}

// IsInUnit reports whether systemd has started this process, or one of its ancestors.
func IsInUnit() bool { return os.Getenv("INVOCATION_ID") != "" }

// CurrentUnit is like Manager.Unit, but also works in a unit that expects no notifications.
func CurrentUnit() string {
	membership, _ := os.ReadFile("/proc/self/cgroup") // Without the file, the unit is unknown.
	for line := range strings.Lines(string(membership)) {
		if name := path.Base(strings.TrimSpace(line)); strings.HasSuffix(name, ".service") {
			return name
		}
	}
	return ""
}

// Notify sends lines such as READY=1. It is safe for concurrent use.
func (m *Manager) Notify(lines ...string) {
	if m == nil {
		return
	}
	_ = m.conn.SetWriteDeadline(time.Now().Add(sendTimeout))
	_, _ = m.conn.Write([]byte(strings.Join(lines, "\n"))) // There is nowhere to report a failure.
}

// Close closes the connection to the manager.
func (m *Manager) Close() {
	if m != nil {
		_ = m.conn.Close() // Nothing is buffered.
	}
}

// Status returns the notification that sets the text shown by systemctl status. It removes line breaks, which would
// truncate the text.
func Status(text string) string { return "STATUS=" + strings.Join(strings.Fields(text), " ") }

// ExtendTimeout returns the notification that asks for d more time to start or stop.
func ExtendTimeout(d time.Duration) string {
	return "EXTEND_TIMEOUT_USEC=" + strconv.FormatInt(d.Microseconds(), 10)
}

// Notifications without parameters.
const (
	Ready    = "READY=1"
	Stopping = "STOPPING=1"
	Alive    = "WATCHDOG=1"
)

// These notifications are sent with Ready, and tell [Restart] whether a process that has started can receive traffic.
// systemctl status shows the error number until Serving is sent.
const (
	Serving    = "ERRNO=0"
	Pending    = "ERRNO=115" // EINPROGRESS: it is not known yet. Another of these notifications will follow.
	NotServing = "ERRNO=110" // ETIMEDOUT: what the process was waiting for has not happened in time.
	Rejected   = "ERRNO=111" // ECONNREFUSED: an EDS server has rejected the process.
)

// WatchdogTicker returns a channel that ticks whenever Alive should be sent, and a function that stops it. The channel
// is nil if the watchdog is disabled.
func (m *Manager) WatchdogTicker() (ticks <-chan time.Time, stop func()) {
	if m == nil || m.Watchdog <= 0 {
		return nil, func() {}
	}
	t := time.NewTicker(m.Watchdog / 3)
	return t.C, t.Stop
}
