// Package install tests rollcall on machines with systemd: packages and their upgrades, units, rollcall init, the
// examples, and what the status says during outages.
package install
