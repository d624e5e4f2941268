# Traefik in front of all services of an EDS server with --consul, each at its name as host: docs/consul.md.
#   traefik --configFile=traefik.yaml
#   curl -H 'Host: myservice' 127.0.0.1:8000
# Keep the prefix, with which no tag can begin: with the default, any member of the pool can take over the host of another service by its tags.
# A killed endpoint gets requests for up to 2 s without providersThrottleDuration, and for up to 15 s without watch.
entryPoints:
  web:
    address: 127.0.0.1:8000
providers:
  providersThrottleDuration: 100ms
  consulCatalog:
    prefix: "\t"
    endpoint:
      address: 127.0.0.1:8080
    watch: true
