package member

import (
	"errors"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// stopSignals lists the signals that applications take as a request to shut down. For example, PostgreSQL uses SIGINT,
// nginx SIGQUIT, and Apache SIGWINCH.
var stopSignals = []syscall.Signal{
	syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH,
}

// stopSignalValue is the value of --stop-signal. It accepts a name in any letter case, with or without SIG.
type stopSignalValue syscall.Signal

func (v *stopSignalValue) Set(name string) error {
	signal := unix.SignalNum("SIG" + strings.TrimPrefix(strings.ToUpper(name), "SIG"))
	if slices.Contains(stopSignals, signal) {
		*v = stopSignalValue(signal)
		return nil
	}
	var names []string
	for _, known := range stopSignals {
		names = append(names, unix.SignalName(known))
	}
	return errors.New("want one of " + strings.Join(names, ", "))
}

func (v *stopSignalValue) Type() string   { return "signal" }
func (v *stopSignalValue) String() string { return unix.SignalName(syscall.Signal(*v)) }
