# A minimal bootstrap that gets endpoints from an EDS server. To connect your own Envoy, copy the
# two clusters, load_stats_config and the node's metadata. See docs/own-envoy.md.
node:
  id: envoy-1
  cluster: web
  # This tells rollcall that every cluster has healthy_panic_threshold 0, so a drain can rely on load reports.
  # For a large service, add endpoint_metadata: [] to leave out tags and ids, which makes updates faster.
  metadata: {rollcall: {panic_threshold: 0}}
admin:
  address:
    socket_address: {address: 127.0.0.1, port_value: 9901}
cluster_manager:
  load_stats_config: # report how many requests each endpoint gets, and how many fail
    api_type: GRPC
    transport_api_version: V3
    grpc_services:
    - envoy_grpc: {cluster_name: xds_cluster}
static_resources:
  listeners:
  - name: http
    address:
      socket_address: {address: 127.0.0.1, port_value: 10000}
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: http
          route_config:
            virtual_hosts:
            - name: all
              domains: ["*"]
              routes:
              - match: {prefix: /}
                route: {cluster: service_backend}
          http_filters:
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
  - name: service_backend
    type: EDS
    eds_cluster_config:
      service_name: myservice
      eds_config:
        resource_api_version: V3
        api_config_source:
          api_type: GRPC
          transport_api_version: V3
          grpc_services:
          - envoy_grpc: {cluster_name: xds_cluster}
    common_lb_config:
      healthy_panic_threshold: {value: 0} # never send requests to hosts that are known to be dead
      update_merge_window: 0s             # apply each change at once
    ignore_health_on_host_removal: true   # drop a removed host even if its health check passes
  - name: xds_cluster
    type: STRICT_DNS
    load_assignment:
      cluster_name: xds_cluster
      endpoints:
      - lb_endpoints:
        - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 18000}}}
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options:
            connection_keepalive: {interval: 2s, timeout: 1s} # detect an EDS server that lost power
    circuit_breakers:
      thresholds:
      - max_requests: 1000000         # each cluster needs a stream, and Envoy's default limit is 1,024
        max_pending_requests: 1000000
