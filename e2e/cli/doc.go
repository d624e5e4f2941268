// Package cli tests what all commands have in common, such as help, exit codes, signals and logs, and the demo.
package cli
