# Written by: rollcall envoy bootstrap --api grpc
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
node:
  cluster: rollcall
  id: envoy
  metadata:
    rollcall:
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
                address: 127.0.0.1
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
  - circuit_breakers:
      thresholds:
      - max_connections: 1000000
        max_pending_requests: 1000000
        max_requests: 1000000
        max_retries: 1024
    common_lb_config:
      healthy_panic_threshold: {}
      update_merge_window: 0s
    connect_timeout: 1.100s
    eds_cluster_config:
      eds_config:
        api_config_source:
          api_type: GRPC
          grpc_services:
          - envoy_grpc:
              cluster_name: xds_cluster
              retry_policy:
                retry_back_off:
                  base_interval: 0.200s
                  max_interval: 2s
          set_node_on_first_message_only: true
          transport_api_version: V3
        initial_fetch_timeout: 15s
        resource_api_version: V3
      service_name: myservice
    ignore_health_on_host_removal: true
    name: service_backend
    per_connection_buffer_limit_bytes: 32768
    type: EDS
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        '@type': type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        common_http_protocol_options:
          idle_timeout: 1.250s
          max_headers_count: 400
        explicit_http_config:
          http_protocol_options: {}
    upstream_connection_options:
      tcp_keepalive:
        keepalive_interval: 5
        keepalive_probes: 3
        keepalive_time: 10
  listeners:
  - address:
      socket_address:
        address: 127.0.0.1
        port_value: 10000
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          common_http_protocol_options:
            max_headers_count: 400
          http_filters:
          - name: envoy.filters.http.router
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          http_protocol_options:
            accept_http_10: true
            ignore_http_11_upgrade:
            - ignore_case: true
              prefix: TLS/
          http2_protocol_options:
            initial_connection_window_size: 805306368
            initial_stream_window_size: 16777216
          local_reply_config:
            mappers:
            - body:
                inline_string: |
                  this proxy supports no upgrade other than WebSocket
              filter:
                and_filter:
                  filters:
                  - status_code_filter:
                      comparison:
                        value:
                          default_value: 403
                          runtime_key: rollcall.refused
                  - header_filter:
                      header:
                        invert_match: true
                        name: upgrade
                        string_match:
                          exact: websocket
                          ignore_case: true
              status_code: 501
          normalize_path: true
          preserve_external_request_id: true
          request_headers_timeout: 10s
          request_id_extension:
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.request_id.uuid.v3.UuidRequestIdConfig
              pack_trace_reason: false
          route_config:
            name: services
            virtual_hosts:
            - domains:
              - '*'
              name: service_backend
              routes:
              - match:
                  headers:
                  - name: :method
                    string_match:
                      safe_regex:
                        regex: GET|HEAD|OPTIONS
                  prefix: /
                route:
                  cluster: service_backend
                  idle_timeout: 3600s
                  retry_policy:
                    host_selection_retry_max_attempts: "500"
                    num_retries: 3
                    retry_back_off:
                      base_interval: 0.005s
                      max_interval: 0.050s
                    retry_host_predicate:
                    - name: envoy.retry_host_predicates.previous_hosts
                      typed_config:
                        '@type': type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
                    retry_on: connect-failure,refused-stream,reset-before-request,reset
                    retry_priority:
                      name: envoy.retry_priorities.previous_priorities
                      typed_config:
                        '@type': type.googleapis.com/envoy.extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig
                        update_frequency: 1
                  timeout: 0s
                  upgrade_configs:
                  - upgrade_type: websocket
              - match:
                  prefix: /
                route:
                  cluster: service_backend
                  idle_timeout: 3600s
                  retry_policy:
                    host_selection_retry_max_attempts: "500"
                    num_retries: 3
                    retry_back_off:
                      base_interval: 0.005s
                      max_interval: 0.050s
                    retry_host_predicate:
                    - name: envoy.retry_host_predicates.previous_hosts
                      typed_config:
                        '@type': type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
                    retry_on: connect-failure,refused-stream,reset-before-request
                    retry_priority:
                      name: envoy.retry_priorities.previous_priorities
                      typed_config:
                        '@type': type.googleapis.com/envoy.extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig
                        update_frequency: 1
                  timeout: 0s
                  upgrade_configs:
                  - upgrade_type: websocket
          stat_prefix: http
          strip_trailing_host_dot: true
          upgrade_configs:
          - upgrade_type: websocket
          use_remote_address: true
    name: http
    socket_options:
    - description: SO_KEEPALIVE
      int_value: "1"
      level: "1"
      name: "9"
    - description: TCP_KEEPIDLE
      int_value: "30"
      level: "6"
      name: "4"
    - description: TCP_KEEPINTVL
      int_value: "10"
      level: "6"
      name: "5"
    - description: TCP_KEEPCNT
      int_value: "3"
      level: "6"
      name: "6"
