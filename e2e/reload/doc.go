// Package reload tests how rollcall envoy run starts without an EDS server, and how it replaces its Envoy.
package reload
