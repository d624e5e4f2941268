// Package upgrade tests fleets in which the current build works alongside earlier releases.
package upgrade
