# With the reasons for its settings, what this writes:
#   rollcall envoy bootstrap --dynamic --listen :443 --tls-dir /etc/letsencrypt/live --access-log --hsts 365d --grpc-web --proxy-protocol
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
node:
  cluster: rollcall
  id: envoy
  metadata:
    rollcall:
      more_draws: true
      panic_threshold: 0
      # The EDS servers leave out the routes that outside callers may not use.
      public: true
overload_manager:
  resource_monitors:
  - name: envoy.resource_monitors.global_downstream_max_connections
    typed_config:
      '@type': type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig
      # A flood of connections would use up the file descriptors.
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
  listeners:
  - address:
      socket_address:
        address: 0.0.0.0
        port_value: 443
    # This chain serves callers that send no server name, or a name without a certificate.
    default_filter_chain:
      filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          # --access-log. Envoy's own format has neither the scheme nor the caller's address.
          access_log:
          - name: envoy.access_loggers.stdout
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog
              log_format:
                text_format_source:
                  inline_string: |
                    %START_TIME(%F %T.%3f)% %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT% %REQ(:METHOD)% %REQ(:SCHEME)%://%REQ(:AUTHORITY)%%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% %PROTOCOL% %RESPONSE_CODE% %BYTES_SENT%B %DURATION%ms %UPSTREAM_CLUSTER% %UPSTREAM_HOST% %RESPONSE_FLAGS%
          common_http_protocol_options:
            # Load balancers keep idle connections for up to 10 minutes, and lose a request if Envoy closes one first.
            idle_timeout: 900s
            # Over HTTP/2, each cookie counts as a header. The total size stays limited to 60 KiB.
            max_headers_count: 400
          http_filters:
          # The routes also lead to each service by its name, so only the certificates' hosts and IP addresses are accepted.
          - name: envoy.filters.http.rbac
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC
              rules:
                policies:
                  hosts:
                    permissions:
                    - header:
                        name: :authority
                        string_match:
                          safe_regex:
                            regex: ([0-9]+\.[0-9]+\.[0-9]+\.[0-9]+|\[[0-9a-fA-F:.]+\])(:[0-9]+)?
                    - and_rules:
                        rules:
                        - header:
                            name: :authority
                            string_match:
                              safe_regex:
                                regex: '[^:]+(:[0-9]+)?'
                        - or_rules:
                            rules:
                            - header:
                                name: :authority
                                string_match:
                                  exact: shop.example.org
                                  ignore_case: true
                            - header:
                                name: :authority
                                string_match:
                                  ignore_case: true
                                  prefix: 'shop.example.org:'
                    principals:
                    - any: true
          # --hsts. It is optional, because browsers cannot be told to forget it. A service's own header takes precedence.
          - name: envoy.filters.http.header_mutation
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                response_mutations:
                - append:
                    append_action: ADD_IF_ABSENT
                    header:
                      key: strict-transport-security
                      value: max-age=31536000
          # --grpc-web. Browsers cannot speak gRPC itself. The routes turn this filter off for services that do not speak HTTP/2.
          - name: envoy.filters.http.grpc_web
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.grpc_web.v3.GrpcWeb
          # Callers must not forge forwarding headers. Many frameworks treat underscores as hyphens.
          - name: rollcall.forwarding_headers
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                request_mutations:
                - remove: x_forwarded-for
                - remove: x-forwarded_for
                - remove: x_forwarded_for
                - remove: x_forwarded-proto
                - remove: x-forwarded_proto
                - remove: x_forwarded_proto
                - remove: x_forwarded-host
                - remove: x-forwarded_host
                - remove: x_forwarded_host
                - remove: x_forwarded-port
                - remove: x-forwarded_port
                - remove: x_forwarded_port
                - remove: x_forwarded-prefix
                - remove: x-forwarded_prefix
                - remove: x_forwarded_prefix
                - remove: x_forwarded-protocol
                - remove: x-forwarded_protocol
                - remove: x_forwarded_protocol
                - remove: x_forwarded-scheme
                - remove: x-forwarded_scheme
                - remove: x_forwarded_scheme
                - remove: x_forwarded-server
                - remove: x-forwarded_server
                - remove: x_forwarded_server
                - remove: x_forwarded-ssl
                - remove: x-forwarded_ssl
                - remove: x_forwarded_ssl
                - remove: x_real-ip
                - remove: x-real_ip
                - remove: x_real_ip
                - remove: forwarded
                - remove: x-forwarded-host
                - remove: x-forwarded-port
                - remove: x-forwarded-prefix
                - remove: x-forwarded-protocol
                - remove: x-forwarded-scheme
                - remove: x-forwarded-server
                - remove: x-forwarded-ssl
                - remove: x-real-ip
                - append:
                    append_action: OVERWRITE_IF_EXISTS_OR_ADD
                    header:
                      key: x-forwarded-for
                      value: '%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%'
                - append:
                    append_action: ADD_IF_ABSENT
                    header:
                      key: x-forwarded-host
                      value: '%REQ(:AUTHORITY)%'
                - append:
                    append_action: ADD_IF_ABSENT
                    header:
                      key: x-real-ip
                      value: '%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%'
          # Routes turn this filter on for services that compress their responses.
          - disabled: true
            name: envoy.filters.http.compressor
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.compressor.v3.Compressor
              compressor_library:
                name: gzip
                typed_config:
                  '@type': type.googleapis.com/envoy.extensions.compression.gzip.compressor.v3.Gzip
                  # With Envoy's smaller defaults, text stays about a quarter larger.
                  memory_level: 8
                  window_bits: 15
              response_direction_config:
                common_config:
                  min_content_length: 1024
                # The Content-Range of a partial response refers to the uncompressed bytes.
                uncompressible_response_codes:
                - 206
          # Routes turn this filter on for services that have sticky sessions.
          - name: envoy.filters.http.stateful_session
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.stateful_session.v3.StatefulSession
          - name: envoy.filters.http.router
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          http_protocol_options:
            # nginx uses HTTP/1.0 as a proxy.
            accept_http_10: true
            # Apache HttpClient offers an upgrade to TLS with ordinary requests.
            ignore_http_11_upgrade:
            - ignore_case: true
              prefix: TLS/
          http2_protocol_options:
            # An upload sends at most one stream window per round trip. The connection has room for other requests while 23 uploads stall.
            initial_connection_window_size: 50331648
            initial_stream_window_size: 1048576
            max_concurrent_streams: 250
          # Envoy's own 403 becomes 501 for an unsupported upgrade. For another host it becomes 421, which makes a browser reconnect.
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
            - body:
                inline_string: |
                  this connection has no certificate for the host
              filter:
                status_code_filter:
                  comparison:
                    value:
                      default_value: 403
                      runtime_key: rollcall.refused
              status_code: 421
          # /api/../admin is routed as /admin, because that is how a service would interpret it.
          normalize_path: true
          # The routes have no limit for a whole response. A stream ends after an hour without data.
          rds:
            config_source:
              ads: {}
              initial_fetch_timeout: 15s
              resource_api_version: V3
            route_config_name: rollcall
          # This protects against slow callers.
          request_headers_timeout: 10s
          # The service's Server header stays as it is, because outside callers need not know about the proxy.
          server_header_transformation: PASS_THROUGH
          stat_prefix: http
          strip_trailing_host_dot: true
          upgrade_configs:
          - upgrade_type: websocket
          # The caller's address is that of the connection, whatever it claims in x-forwarded-for.
          use_remote_address: true
      transport_socket:
        name: envoy.transport_sockets.tls
        typed_config:
          '@type': type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
          common_tls_context:
            alpn_protocols:
            - h2
            - http/1.1
            tls_certificates:
            - certificate_chain:
                filename: /etc/letsencrypt/live/shop.example.org/fullchain.pem
              private_key:
                filename: /etc/letsencrypt/live/shop.example.org/privkey.pem
            # Earlier versions are deprecated (RFC 8996).
            tls_params:
              tls_maximum_protocol_version: TLSv1_3
              tls_minimum_protocol_version: TLSv1_2
      # By default, a handshake has no time limit.
      transport_socket_connect_timeout: 10s
    # Each certificate has its own chain with the same settings, so that adding one closes no other connection.
    filter_chains:
    - filter_chain_match:
        server_names:
        - shop.example.org
      filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          '@type': type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          access_log:
          - name: envoy.access_loggers.stdout
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog
              log_format:
                text_format_source:
                  inline_string: |
                    %START_TIME(%F %T.%3f)% %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT% %REQ(:METHOD)% %REQ(:SCHEME)%://%REQ(:AUTHORITY)%%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% %PROTOCOL% %RESPONSE_CODE% %BYTES_SENT%B %DURATION%ms %UPSTREAM_CLUSTER% %UPSTREAM_HOST% %RESPONSE_FLAGS%
          common_http_protocol_options:
            idle_timeout: 900s
            max_headers_count: 400
          http_filters:
          - name: envoy.filters.http.rbac
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC
              rules:
                policies:
                  hosts:
                    permissions:
                    - header:
                        name: :authority
                        string_match:
                          safe_regex:
                            regex: ([0-9]+\.[0-9]+\.[0-9]+\.[0-9]+|\[[0-9a-fA-F:.]+\])(:[0-9]+)?
                    - and_rules:
                        rules:
                        - header:
                            name: :authority
                            string_match:
                              safe_regex:
                                regex: '[^:]+(:[0-9]+)?'
                        - or_rules:
                            rules:
                            - header:
                                name: :authority
                                string_match:
                                  exact: shop.example.org
                                  ignore_case: true
                            - header:
                                name: :authority
                                string_match:
                                  ignore_case: true
                                  prefix: 'shop.example.org:'
                    principals:
                    - any: true
          - name: envoy.filters.http.header_mutation
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                response_mutations:
                - append:
                    append_action: ADD_IF_ABSENT
                    header:
                      key: strict-transport-security
                      value: max-age=31536000
          - name: envoy.filters.http.grpc_web
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.grpc_web.v3.GrpcWeb
          - name: rollcall.forwarding_headers
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                request_mutations:
                - remove: x_forwarded-for
                - remove: x-forwarded_for
                - remove: x_forwarded_for
                - remove: x_forwarded-proto
                - remove: x-forwarded_proto
                - remove: x_forwarded_proto
                - remove: x_forwarded-host
                - remove: x-forwarded_host
                - remove: x_forwarded_host
                - remove: x_forwarded-port
                - remove: x-forwarded_port
                - remove: x_forwarded_port
                - remove: x_forwarded-prefix
                - remove: x-forwarded_prefix
                - remove: x_forwarded_prefix
                - remove: x_forwarded-protocol
                - remove: x-forwarded_protocol
                - remove: x_forwarded_protocol
                - remove: x_forwarded-scheme
                - remove: x-forwarded_scheme
                - remove: x_forwarded_scheme
                - remove: x_forwarded-server
                - remove: x-forwarded_server
                - remove: x_forwarded_server
                - remove: x_forwarded-ssl
                - remove: x-forwarded_ssl
                - remove: x_forwarded_ssl
                - remove: x_real-ip
                - remove: x-real_ip
                - remove: x_real_ip
                - remove: forwarded
                - remove: x-forwarded-host
                - remove: x-forwarded-port
                - remove: x-forwarded-prefix
                - remove: x-forwarded-protocol
                - remove: x-forwarded-scheme
                - remove: x-forwarded-server
                - remove: x-forwarded-ssl
                - remove: x-real-ip
                - append:
                    append_action: OVERWRITE_IF_EXISTS_OR_ADD
                    header:
                      key: x-forwarded-for
                      value: '%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%'
                - append:
                    append_action: ADD_IF_ABSENT
                    header:
                      key: x-forwarded-host
                      value: '%REQ(:AUTHORITY)%'
                - append:
                    append_action: ADD_IF_ABSENT
                    header:
                      key: x-real-ip
                      value: '%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%'
          # Routes turn this filter on for services that compress their responses.
          - disabled: true
            name: envoy.filters.http.compressor
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.compressor.v3.Compressor
              compressor_library:
                name: gzip
                typed_config:
                  '@type': type.googleapis.com/envoy.extensions.compression.gzip.compressor.v3.Gzip
                  memory_level: 8
                  window_bits: 15
              response_direction_config:
                common_config:
                  min_content_length: 1024
                uncompressible_response_codes:
                - 206
          # Routes turn this filter on for services that have sticky sessions.
          - name: envoy.filters.http.stateful_session
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.stateful_session.v3.StatefulSession
          - name: envoy.filters.http.router
            typed_config:
              '@type': type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          http_protocol_options:
            accept_http_10: true
            ignore_http_11_upgrade:
            - ignore_case: true
              prefix: TLS/
          http2_protocol_options:
            initial_connection_window_size: 50331648
            initial_stream_window_size: 1048576
            max_concurrent_streams: 250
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
            - body:
                inline_string: |
                  this connection has no certificate for the host
              filter:
                status_code_filter:
                  comparison:
                    value:
                      default_value: 403
                      runtime_key: rollcall.refused
              status_code: 421
          normalize_path: true
          rds:
            config_source:
              ads: {}
              initial_fetch_timeout: 15s
              resource_api_version: V3
            route_config_name: rollcall
          request_headers_timeout: 10s
          server_header_transformation: PASS_THROUGH
          stat_prefix: http
          strip_trailing_host_dot: true
          upgrade_configs:
          - upgrade_type: websocket
          use_remote_address: true
      transport_socket:
        name: envoy.transport_sockets.tls
        typed_config:
          '@type': type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
          common_tls_context:
            alpn_protocols:
            - h2
            - http/1.1
            tls_certificates:
            - certificate_chain:
                filename: /etc/letsencrypt/live/shop.example.org/fullchain.pem
              private_key:
                filename: /etc/letsencrypt/live/shop.example.org/privkey.pem
            tls_params:
              tls_maximum_protocol_version: TLSv1_3
              tls_minimum_protocol_version: TLSv1_2
      transport_socket_connect_timeout: 10s
    listener_filters:
    # --proxy-protocol. Every connection must then begin with the header, and anyone who can connect can claim any address.
    - name: envoy.filters.listener.proxy_protocol
      typed_config:
        '@type': type.googleapis.com/envoy.extensions.filters.listener.proxy_protocol.v3.ProxyProtocol
    # This reads the server name that a caller sends. Envoy allows 15 s for that.
    - name: envoy.filters.listener.tls_inspector
      typed_config:
        '@type': type.googleapis.com/envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector
    name: https
    # TCP keepalive closes a connection a minute after its caller has vanished.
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
