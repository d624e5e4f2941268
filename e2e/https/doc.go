// Package https tests HTTPS for callers, with automatic certificates and with the user's own.
package https
