package envoy

import (
	"time"

	overloadv3 "github.com/envoyproxy/go-control-plane/envoy/config/overload/v3"
	connectionsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/resource_monitors/downstream_connections/v3"
	heapv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/resource_monitors/fixed_heap/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
)

// maxConnections limits an Envoy's downstream connections. Without a limit Envoy logs a warning, and a flood of
// connections could use up its file descriptors.
const maxConnections = 50_000

const (
	heapMonitor       = "envoy.resource_monitors.fixed_heap"
	heapCheckInterval = 250 * time.Millisecond

	// Envoy sorts requests into eight classes by the memory that they hold, each twice as large as the one before. With
	// 8 KiB as the smallest, the largest class begins at 1 MiB, which is what a stalled upload holds.
	smallestClassPowerOfTwo = 13

	// These are shares of Options.MemoryLimit. Envoy resets the largest class at the first, and further classes as the
	// heap approaches the second. It acts only when the heap's position between the two changes, so with a lower second
	// share, a heap that had passed it could grow unchecked.
	resetLargestAt = 0.5
	resetAllAt     = 1.0
)

// overloadManager returns the limits with which Envoy protects itself.
func (b *builder) overloadManager() *overloadv3.OverloadManager {
	manager := &overloadv3.OverloadManager{}
	b.addMonitor(manager, "envoy.resource_monitors.global_downstream_max_connections",
		&connectionsv3.DownstreamConnectionsConfig{MaxActiveDownstreamConnections: maxConnections})
	if b.HTTPS != nil && b.MemoryLimit > 0 {
		b.limitHeap(manager)
	}
	return manager
}

// limitHeap makes Envoy reset the requests that hold the most memory when its heap grows too large. An action that
// refuses requests or connections would let a few stalled uploads lock every other caller out. Envoy can reset only
// HTTP/2 requests.
func (b *builder) limitHeap(manager *overloadv3.OverloadManager) {
	b.addMonitor(manager, heapMonitor, &heapv3.FixedHeapConfig{MaxHeapSizeBytes: b.MemoryLimit})
	manager.RefreshInterval = durationpb.New(heapCheckInterval)
	manager.BufferFactoryConfig = &overloadv3.BufferFactoryConfig{MinimumAccountToTrackPowerOfTwo: smallestClassPowerOfTwo}
	manager.Actions = []*overloadv3.OverloadAction{{
		Name: "envoy.overload_actions.reset_high_memory_stream",
		Triggers: []*overloadv3.Trigger{{
			Name: heapMonitor,
			TriggerOneof: &overloadv3.Trigger_Scaled{
				Scaled: &overloadv3.ScaledTrigger{ScalingThreshold: resetLargestAt, SaturationThreshold: resetAllAt},
			},
		}},
	}}
}

func (b *builder) addMonitor(manager *overloadv3.OverloadManager, name string, config proto.Message) {
	manager.ResourceMonitors = append(manager.ResourceMonitors, &overloadv3.ResourceMonitor{
		Name:       name,
		ConfigType: &overloadv3.ResourceMonitor_TypedConfig{TypedConfig: b.Any(config)},
	})
}
