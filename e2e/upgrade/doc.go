// Package upgrade tests fleets in which the current build works alongside the last release.
package upgrade
