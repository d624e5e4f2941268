// Package status tests what rollcall tells operators: status, history, events, load reports, notifications, alerts and
// traces.
package status
