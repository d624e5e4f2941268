// Package manual runs the commands in the README and the manual, and compares their output with what the pages show.
package manual
