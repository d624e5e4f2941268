// Package install tests rollcall on machines with systemd: packages and their upgrades, units, rollcall init and the
// examples.
package install
