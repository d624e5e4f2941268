package xds

import (
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

func TestServerWarnsOfMissingListenAddressesWhenEnvoySubscribesToAllListeners(t *testing.T) {
	for name, tt := range map[string]struct {
		agent  string
		listen any
		names  []string
		want   bool
	}{
		"no setting":                 {agent: "envoy", want: true},
		"an empty list":              {agent: "envoy", listen: []any{}, want: true},
		"a string instead of a list": {agent: "envoy", listen: "127.0.0.1:10000", want: true},
		"a listener":                 {agent: "envoy", listen: []any{"127.0.0.1:10000"}},
		"a request by name":          {agent: "envoy", names: []string{"web"}},
		"gRPC with a target":         {agent: "gRPC Go", names: []string{"web"}},
		"gRPC without a target":      {agent: "gRPC Go"},
	} {
		t.Run(name, func(t *testing.T) {
			var log lines
			s := start(t, Options{Logger: log.logger()})
			s.Update(settled(service("web", hostA)))
			metadata, err := structpb.NewStruct(map[string]any{"rollcall": map[string]any{"listen": tt.listen}})
			must(t, err)
			c := openADS(t, s.conn)
			must(t, c.stream.Send(&discoveryv3.DiscoveryRequest{
				Node:          &corev3.Node{Id: "edge", UserAgentName: tt.agent, Metadata: metadata},
				TypeUrl:       routing.ListenerURL,
				ResourceNames: tt.names,
			}))
			_, err = c.stream.Recv()
			must(t, err)
			isLogged := len(log.with("rollcall.listen", "level=WARN", "node=edge")) > 0
			isRecorded := s.ledger.Clients()[0].NamesNoListener
			if isLogged != tt.want || isRecorded != tt.want {
				t.Errorf("logged: %t, recorded: %t, want %t", isLogged, isRecorded, tt.want)
			}
		})
	}
}
