//go:build !linux

package retransmit

// Probe returns the zero Kernel, because only Linux has these settings.
func Probe() Kernel { return Kernel{} }
