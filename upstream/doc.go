// Package upstream registers a Go server with a rollcall fleet, so that Envoy and gRPC clients send it requests. It
// joins the gossip pool, announces the service's name and address, and publishes later changes of weight, tags and
// health. On shutdown it drains: it keeps serving until every client has removed the endpoint, so that no request is
// lost.
//
// There are three entry points:
//   - [ListenAndServe] listens, registers, serves and drains an [http.Server] in one call.
//   - [Register] only registers a listener, and leaves serving to the caller. Use it for gRPC and other servers.
//   - [RegisterEndpoint] registers an endpoint that another process serves.
//
// Pass [WithMachine] to any of them to find the fleet as rollcall's commands do.
//
// The package does not handle signals and never exits the process. Every goroutine that it starts belongs to a
// [Registration] and stops when that is closed.
package upstream
