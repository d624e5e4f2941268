// Package routing tests Envoy as a front proxy: routes, the HTTP settings of services, TCP listeners, and what reaches
// the application.
package routing
