package main

import (
	"context"
	"fmt"
	"sync/atomic"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // for requests
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

// runClient simulates an Envoy: it subscribes to all services over delta xDS, then counts and acknowledges responses
// until ctx is done.
func runClient(ctx context.Context, addr string, clientIndex, serviceCount int, received *atomic.Int64) error {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(nonceCodec{encoding.GetCodecV2("proto")}),
			grpc.MaxCallRecvMsgSize(256<<20)))
	if err != nil {
		return err
	}
	defer conn.Close()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true},
		"/envoy.service.endpoint.v3.EndpointDiscoveryService/DeltaEndpoints")
	if err != nil {
		return err
	}
	names := make([]string, serviceCount)
	for j := range names {
		names[j] = serviceName(j)
	}
	request := &discoveryv3.DeltaDiscoveryRequest{
		Node:                   &corev3.Node{Id: fmt.Sprint("client-", clientIndex), Cluster: "agents"},
		TypeUrl:                resource.EndpointType,
		ResourceNamesSubscribe: names,
	}
	for {
		if err := stream.SendMsg(request); err != nil {
			return err
		}
		var nonce string
		if err := stream.RecvMsg(&nonce); err != nil {
			return err
		}
		received.Add(1)
		request = &discoveryv3.DeltaDiscoveryRequest{TypeUrl: resource.EndpointType, ResponseNonce: nonce}
	}
}

// nonceCodec decodes only the nonce of a response. Full decoding in a hundred clients would use up the CPUs that they
// share with the server.
type nonceCodec struct{ encoding.CodecV2 }

// Unmarshal implements encoding.CodecV2.
func (nonceCodec) Unmarshal(data mem.BufferSlice, into any) error {
	const nonce protowire.Number = 5 // Field number in DeltaDiscoveryResponse.
	for b := data.Materialize(); len(b) > 0; {
		field, wireType, tagLen := protowire.ConsumeTag(b)
		valueLen := protowire.ConsumeFieldValue(field, wireType, b[max(0, tagLen):])
		// A negative length is an error code.
		if err := protowire.ParseError(min(tagLen, valueLen, 0)); err != nil {
			return err
		}
		if field == nonce {
			text, _ := protowire.ConsumeBytes(b[tagLen:])
			*into.(*string) = string(text)
		}
		b = b[tagLen+valueLen:]
	}
	return nil
}
