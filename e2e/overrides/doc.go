// Package overrides tests what operators can override: the state and weight of endpoints, manual lists, splits and
// ramps.
package overrides
