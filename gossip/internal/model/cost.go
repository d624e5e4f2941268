package model

import "github.com/hashicorp/memberlist"

// Sizes in bytes of memberlist 0.7.0's messages, which are msgpack structures with field names. They assume a UUID as
// the member's name, an IPv4 address and small numbers, and exclude metadata.
const (
	pingSize         = 133
	ackSize          = 19
	suspectSize      = 103 // A dead message has the same size.
	aliveSize        = 97
	stateSize        = 103 // One member's entry in a push/pull.
	headerSize       = 29  // The header of a push/pull, in each direction.
	compoundOverhead = 2   // Overhead per message in a compound packet.
)

// Cost is the traffic that one member sends in an idle pool, excluding IP, UDP and TCP headers. It consists of the
// failure detector's probes and of push/pulls, in which two members exchange their full member lists.
type Cost struct {
	Packets       float64 // Probe and ACK packets per second.
	ProbeBytes    float64 // Probe and ACK bytes per second.
	PushPullEvery float64 // Seconds between the push/pulls that the member starts. It takes part in twice as many.
	PushPullBytes float64 // Average push/pull bytes per second.
	// Size in bytes of the full member list, which is sent in each direction of a push/pull or join.
	StateSize int
	AliveSize int // Size in bytes of the message for a member that joined or changed.
	DeadSize  int // Size in bytes of a suspect or dead message.
}

// CostOf returns the cost for members that each have metaSize bytes of metadata.
func CostOf(o Options, metaSize int) Cost {
	probesPerSecond := 1 / o.Config.ProbeInterval.Seconds()
	pushPullSeconds := o.pushPullInterval().Seconds()
	state := o.Members*(stateSize+metaSize) + headerSize + labelSize(o.Config)
	return Cost{
		Packets:       2 * probesPerSecond,
		ProbeBytes:    probesPerSecond * float64(pingSize+ackSize+2*labelSize(o.Config)),
		PushPullEvery: pushPullSeconds,
		PushPullBytes: 2 * float64(state) / pushPullSeconds,
		StateSize:     state,
		AliveSize:     aliveSize + metaSize,
		DeadSize:      suspectSize,
	}
}

// labelSize returns the bytes that the pool's label adds to each packet and stream.
func labelSize(c *memberlist.Config) int { return 2 + len(c.Label) }

// messagesPerPacket returns how many messages of the given size fit in one gossip packet.
func messagesPerPacket(c *memberlist.Config, size int) int {
	return max(1, (c.UDPBufferSize-compoundOverhead-labelSize(c))/(compoundOverhead+size))
}
