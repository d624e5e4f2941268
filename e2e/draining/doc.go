// Package draining tests that stops and rolling restarts lose no request, and that waits end only when every client has
// acknowledged.
package draining
