admin:
  address:
    socket_address:
      address: 127.0.0.1
      port_value: 9901
cluster_manager:
  load_stats_config:
    api_type: GRPC
    grpc_services:
    - envoy_grpc:
        cluster_name: xds_cluster
        retry_policy:
          retry_back_off:
            base_interval: 0.200s
            max_interval: 2s
      initial_metadata:
      - key: x-rollcall-retries
        value: "1"
      retry_policy:
        num_retries: 20
        retry_back_off:
          base_interval: 0.001s
        retry_on: unavailable
    transport_api_version: V3
dynamic_resources:
  ads_config:
    api_type: DELTA_GRPC
    grpc_services:
    - envoy_grpc:
        cluster_name: xds_cluster
        retry_policy:
          retry_back_off:
            base_interval: 0.200s
            max_interval: 2s
    set_node_on_first_message_only: true
    transport_api_version: V3
  cds_config:
    ads: {}
    initial_fetch_timeout: 15s
    resource_api_version: V3
  lds_config:
    ads: {}
    initial_fetch_timeout: 15s
    resource_api_version: V3
node:
  cluster: rollcall
  id: envoy
  metadata:
    rollcall:
      listen:
      - 0.0.0.0:10000
      more_draws: true
      panic_threshold: 0
overload_manager:
  resource_monitors:
  - name: envoy.resource_monitors.global_downstream_max_connections
    typed_config:
      '@type': type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig
      max_active_downstream_connections: "50000"
static_resources:
  clusters:
  - circuit_breakers:
      thresholds:
      - max_connections: 1000000
        max_pending_requests: 1000000
        max_requests: 1000000
    connect_timeout: 0.500s
    load_assignment:
      cluster_name: xds_cluster
      endpoints:
      - lb_endpoints:
        - endpoint:
            address:
              socket_address:
                address: 10.77.0.254
                port_value: 18000
    name: xds_cluster
    type: STATIC
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        '@type': type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options:
            connection_keepalive:
              interval: 2s
              timeout: 1s
