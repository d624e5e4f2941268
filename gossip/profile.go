package gossip

import (
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
)

// Profile selects a set of memberlist timers, trading the speed of failure detection against network and CPU cost. All
// members of a pool should use the same profile. Mixed profiles work, but a member that probes more slowly detects
// failures later.
type Profile string

// The available profiles. None of them declares a live member dead at 30% packet loss.
const (
	LAN  Profile = "lan"  // The default. Members are served at round trips of up to 400 ms.
	WAN  Profile = "wan"  // Slower timers, for many upstreams on each CPU core, or expensive bandwidth.
	Fast Profile = "fast" // For one rack or one machine.
)

// ParseProfile parses the name of a profile, in any letter case. The empty string means [LAN].
func ParseProfile(s string) (Profile, error) {
	switch p := Profile(strings.ToLower(s)); p {
	case "":
		return LAN, nil
	case LAN, WAN, Fast:
		return p, nil
	default:
		return "", fmt.Errorf("profile is %q: want lan, wan or fast", s)
	}
}

// Config returns a new memberlist configuration for the profile. It is memberlist's default LAN or WAN configuration,
// with the changes that performed better in measurements.
func (p Profile) Config() *memberlist.Config {
	switch p {
	case WAN:
		return wanConfig()
	case Fast:
		return fastConfig()
	default:
		return lanConfig()
	}
}

// lanConfig detects a crash in about half the time of memberlist's default LAN configuration, with no false deaths
// under 30% packet loss. On a machine with many members and too little CPU time, these timers can start a gossip storm,
// which overloadBackoff ends.
func lanConfig() *memberlist.Config {
	// The defaults set QueueCheckInterval. If it is zero, memberlist spins on a core.
	c := memberlist.DefaultLANConfig()
	c.ProbeInterval = 500 * time.Millisecond
	c.ProbeTimeout = 250 * time.Millisecond
	c.SuspicionMult = 3
	c.SuspicionMaxTimeoutMult = 4
	// Every gossip tick wakes the process, so ticks are infrequent and aligned with the probes. Gossiping to 8 members
	// every 250 ms spreads an update as fast as 3 members every 100 ms.
	c.GossipInterval = 250 * time.Millisecond
	c.GossipNodes = 8
	c.RetransmitMult = 6
	c.PushPullInterval = 5 * time.Second
	c.TCPTimeout = 3 * time.Second
	c.EnableCompression = false // Compression would be most of the cost of gossip.
	c.HandoffQueueDepth = 4096
	return c
}

// wanConfig tunes memberlist's default WAN configuration in the same way as lanConfig.
func wanConfig() *memberlist.Config {
	c := memberlist.DefaultWANConfig()
	c.ProbeInterval = 2 * time.Second
	c.ProbeTimeout = time.Second
	c.SuspicionMult = 4
	c.SuspicionMaxTimeoutMult = 4
	c.GossipInterval = 250 * time.Millisecond
	c.RetransmitMult = 6
	c.PushPullInterval = 15 * time.Second
	c.TCPTimeout = 5 * time.Second // A longer timeout would delay recovery from a partition.
	c.EnableCompression = false
	c.HandoffQueueDepth = 4096
	return c
}

// fastConfig probes more often than lanConfig. An even shorter interval of 200 ms caused false deaths.
func fastConfig() *memberlist.Config {
	c := lanConfig()
	c.ProbeInterval = 300 * time.Millisecond
	c.ProbeTimeout = 150 * time.Millisecond
	c.SuspicionMult = 4
	c.GossipInterval = 150 * time.Millisecond
	c.TCPTimeout = 2 * time.Second
	return c
}
