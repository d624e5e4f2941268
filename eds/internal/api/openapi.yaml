openapi: 3.0.3
info:
  title: rollcall
  version: "1"
  description: |
    Upstreams register themselves in a gossip pool and this server feeds them to Envoy as endpoints.
    Operators override that here: they add hosts to the self-registered ones (POST), serve only a list of their
    own (PUT), or return to self-registered hosts (DELETE). They can also override a single host (PATCH): drain it,
    exclude it, force it, or change its weight or tags. An override for a host has priority over a manual list. A
    write is answered once it is on disk; it is then sent to the other EDS servers of the pool.

    An override can expire (`expires_in`) and have a reason (`reason`). The header `X-Rollcall-Actor` names the
    person who makes the change, in at most 200 printable bytes; without it the client's IP address is recorded. A write with
    `If-Match` is refused with 412 unless the current state still has that `ETag`, one with `If-None-Match: *` if there is one;
    without them the last writer wins. A tag counts as well with the marks of a proxy that compresses: `W/"x"`, `"x-gzip"`.

    Answers of more than 1 KB are compressed for clients that accept gzip.

    An error is an `application/problem+json` document whose `detail` names the field, and changes
    nothing. Request bodies are at most 1 MiB long; a field that is not described here is refused.
servers:
  - url: . # relative to this document, which may be below a proxy's prefix
tags:
  - name: services
    description: The hosts of each service, and overrides for them.
  - name: programs
    description: Endpoints that programs register by a request.
  - name: overrides
    description: Overrides in force, the audit, and events.
  - name: routes
    description: Which service answers which host and path.
  - name: fleet
    description: The members of the pool, and the connected Envoys.
  - name: discovery
    description: The REST requests of Envoy.
  - name: server
    description: This process.

paths:
  /status:
    get:
      tags: [fleet]
      operationId: getStatus
      summary: What an operator should look at first
      description: |-
        Problems, the worst first, and notes, which need no action. Of each kind five are named and the others counted;
        of those that one problem causes, twenty.
        It is no health check: liveness is `/healthz`.
      responses:
        "200":
          description: The status as this server sees it.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Status" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /overview:
    get:
      tags: [fleet]
      operationId: getOverview
      summary: All services at a glance
      description: |-
        For each service how many endpoints serve in which zone, the requests to it over the whole pool, its last half an hour
        as a bar, and what operators have set. There is a point each 10 s; xDS clients report the requests, and EDS servers of
        earlier releases do not tell others of theirs.
      parameters:
        - name: service
          in: query
          description: Only this one, with the last hour of requests in place of ten minutes.
          schema: { type: string }
      responses:
        "200":
          description: The services, by name.
          headers:
            X-Rollcall-Unsettled: { $ref: "#/components/headers/Unsettled" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Overview" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "503": { $ref: "#/components/responses/NotSettled" }

  /verdict:
    get:
      tags: [fleet]
      operationId: getVerdict
      summary: What an operator should look at first, by all EDS servers
      description: |-
        The same as `/status`, with the problems and notes of the whole pool: any EDS server answers this alike. Causes come
        first, each followed by what it causes. Ask this one to know whether all is well, and `/status` for what one server sees.
      responses:
        "200":
          description: The verdict on the pool.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Verdict" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /why/{service}/{host}:
    parameters:
      - $ref: "#/components/parameters/service"
      - $ref: "#/components/parameters/host"
    get:
      tags: [services]
      operationId: getWhy
      summary: Why a host is served, or is not
      description: What the three witnesses say (the probes of this server, gossip, the xDS clients), and the rules that led to the result.
      responses:
        "200":
          description: The reasons.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Why" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "404": { $ref: "#/components/responses/HostNotFound" }
        "503": { $ref: "#/components/responses/NotSettled" }

  /servers/{server}/{path}:
    parameters:
      - name: server
        in: path
        required: true
        description: The id of another EDS server, as in GET /status.
        schema: { type: string, format: uuid }
      - name: path
        in: path
        required: true
        description: A path of this API with its query; it may have slashes.
        schema: { type: string }
        example: clients
    get:
      tags: [fleet]
      operationId: getFromServer
      summary: What another EDS server shows
      description: |-
        What differs from server to server: status, clients, guards, history, why/… and edsservice…. The question goes over
        gossip, so the other server's HTTP port need not be reachable. An answer of more than 3 MiB is refused with 507.
        `ETag`, `Link`, `Retry-After` and `X-Rollcall-Unsettled` are those of that server.
      responses:
        "200":
          description: The answer of that server. Errors of it are passed on, too.
          content:
            application/json:
              schema: {}
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "404":
          description: No EDS server of the pool has this id, or this part of its API is not shown to other servers.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "502":
          description: That server did not answer.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "503":
          description: Too many such requests are under way.
          headers:
            Retry-After: { $ref: "#/components/headers/RetryAfter" }
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
    delete:
      tags: [fleet]
      operationId: releaseGuardAtServer
      summary: Release a guard of another EDS server
      description: |-
        Only guards/{service}. It needs the role operator at this server.
      responses:
        "200":
          description: The answer of that server. Errors of it are passed on, too.
          content:
            application/json:
              schema: {}
        "204":
          description: The guard was released.
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "404":
          description: No EDS server of the pool has this id, or this part of its API is not shown to other servers.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "502":
          description: That server did not answer.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "503":
          description: Too many such requests are under way.
          headers:
            Retry-After: { $ref: "#/components/headers/RetryAfter" }
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }

  /edsservice:
    get:
      tags: [services]
      operationId: listServices
      summary: Every service
      description: |
        Without `limit` the answer has all services. With it, it is a page: whole services in the order of their names, up
        to the one with which the page has that many hosts. The header `Link` then has the next page, relative to this
        path; the last page has none. To read a changing fleet page by page, follow its events first. 10,000 hosts are 3.4 MB,
        compressed 0.1 MB.
      parameters:
        - name: limit
          in: query
          description: How many hosts make a page.
          schema: { type: integer, minimum: 1, maximum: 10000 }
        - name: after
          in: query
          description: The page begins after the service with this name.
          schema: { type: string }
      responses:
        "200":
          description: Service name → service.
          headers:
            Link:
              description: "The next page: `<edsservice?after=web&limit=1000>; rel=\"next\"`."
              schema: { type: string }
            X-Rollcall-Unsettled: { $ref: "#/components/headers/Unsettled" }
          content:
            application/json:
              schema:
                type: object
                additionalProperties: { $ref: "#/components/schemas/Service" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /edsservice/{service}:
    parameters:
      - $ref: "#/components/parameters/service"
    get:
      tags: [services]
      operationId: getService
      summary: One service
      responses:
        "200":
          description: The service.
          headers:
            ETag: { $ref: "#/components/headers/ServiceTag" }
            X-Rollcall-Unsettled: { $ref: "#/components/headers/Unsettled" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Service" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "503": { $ref: "#/components/responses/NotSettled" }
    post:
      tags: [services]
      operationId: addHosts
      summary: Serve these hosts in addition to the self-registered ones
      description: |
        The service does not have to exist yet. An empty list is refused, since it would add no host.
        If a manual host has the address of a self-registered one, the manual one is served.
      parameters:
        - $ref: "#/components/parameters/expiresIn"
        - $ref: "#/components/parameters/until"
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      requestBody: { $ref: "#/components/requestBodies/HostList" }
      responses:
        "200": { $ref: "#/components/responses/Preview" }
        "201":
          description: Kept, and served. The mode is `merge`.
          headers:
            ETag: { $ref: "#/components/headers/ServiceTag" }
            Location:
              description: The path of the service.
              required: true
              schema: { type: string }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Service" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "409":
          description: >-
            A manual list already exists, of either mode: use PUT to replace it or DELETE to revoke it. Or fewer hosts than
            `keep` would be served.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "412": { $ref: "#/components/responses/Stale" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }
    put:
      tags: [services]
      operationId: pinHosts
      summary: Serve only these hosts
      description: |
        Replaces a manual list of either mode, with its end and its reason: send these again to keep them.
        `{"hosts": []}` serves no host. The self-registered hosts are still listed, with `served` false.
      parameters:
        - $ref: "#/components/parameters/expiresIn"
        - $ref: "#/components/parameters/until"
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      requestBody: { $ref: "#/components/requestBodies/HostList" }
      responses:
        "200":
          description: Kept, and served. The mode is `pin`. With `dry_run`, what would change.
          headers:
            ETag: { $ref: "#/components/headers/ServiceTag" }
          content:
            application/json:
              schema:
                oneOf: [{ $ref: "#/components/schemas/Service" }, { $ref: "#/components/schemas/Preview" }]
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409": { $ref: "#/components/responses/TooFew" }
        "412": { $ref: "#/components/responses/Stale" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "503": { $ref: "#/components/responses/NotSettled" }
        "507": { $ref: "#/components/responses/Full" }
    patch:
      tags: [services]
      operationId: setService
      summary: Override the settings of a service
      description: |
        A merge patch (RFC 7396) of the settings that clusters have where this server sends them: an absent field keeps its
        value, null removes it, and settings without any field are revoked. `DELETE /overrides/{id}` revokes them, too.
      parameters:
        - $ref: "#/components/parameters/ahead"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      requestBody:
        required: true
        content:
          application/merge-patch+json: &settings
            schema: { $ref: "#/components/schemas/SettingsPatch" }
            example: { protocol: h2, reason: its members speak gRPC }
          application/json: *settings
      responses:
        "200":
          description: The service with its settings. With `dry_run`, what would change.
          headers:
            ETag: { $ref: "#/components/headers/ServiceTag" }
          content:
            application/json:
              schema:
                oneOf: [{ $ref: "#/components/schemas/Service" }, { $ref: "#/components/schemas/Preview" }]
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "412": { $ref: "#/components/responses/Stale" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "503": { $ref: "#/components/responses/NotSettled" }
        "507": { $ref: "#/components/responses/Full" }
    delete:
      tags: [services]
      operationId: deleteHosts
      summary: Return to the self-registered hosts
      description: Revokes the manual list. Overrides for single hosts stay in force.
      parameters:
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      responses:
        "200": { $ref: "#/components/responses/Revoked" }
        "204":
          description: The manual list was revoked.
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404":
          description: No manual list exists.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "409": { $ref: "#/components/responses/TooFew" }
        "412": { $ref: "#/components/responses/Stale" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }

  /edsservice/{service}/hosts/{host}:
    parameters:
      - $ref: "#/components/parameters/service"
      - $ref: "#/components/parameters/host"
    get:
      tags: [overrides]
      operationId: getHost
      summary: A host, and its override under this name
      responses:
        "200": { $ref: "#/components/responses/Host" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/HostNotFound" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "503": { $ref: "#/components/responses/NotSettled" }
    patch:
      tags: [overrides]
      operationId: decideHost
      summary: Override one host
      description: |
        A merge patch (RFC 7396) of the override: an absent field keeps its value, null removes it, and an
        override without any setting is revoked. A patch that changes nothing keeps the actor and the time. One that changes
        what another actor's override does removes the reason, unless it gives one. An override for
        a uuid applies to that process and ends when it has left or was dead for an hour. One for an ip:port applies to the
        process that has the address, now or later. If a host has both, the later one counts for each field.
      parameters:
        - $ref: "#/components/parameters/also"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      requestBody:
        required: true
        content:
          application/merge-patch+json: &override
            schema: { $ref: "#/components/schemas/HostPatch" }
            example: { state: drain, expires_in: 1h, reason: disk errors }
          application/json: *override
      responses:
        "200": { $ref: "#/components/responses/PatchedHost" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/HostNotFound" }
        "409": { $ref: "#/components/responses/TooFew" }
        "412": { $ref: "#/components/responses/Stale" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "503": { $ref: "#/components/responses/NotSettled" }
        "507": { $ref: "#/components/responses/Full" }
    delete:
      tags: [overrides]
      operationId: releaseHost
      summary: Back to automatic
      description: Revokes the overrides for the host under all its names. If-Match applies to the name in the path.
      parameters:
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/also"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      responses:
        "200": { $ref: "#/components/responses/Revoked" }
        "204":
          description: The host has no override.
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/HostNotFound" }
        "409": { $ref: "#/components/responses/TooFew" }
        "412": { $ref: "#/components/responses/Stale" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "503": { $ref: "#/components/responses/NotSettled" }

  /hosts:
    patch:
      tags: [overrides]
      operationId: decideSelected
      summary: Drain hosts of all services
      description: |
        One override for all hosts that meet every condition in the query, of all services: a zone, for example. Hosts that
        join later are covered, too. An override for a host alone comes first. The body is a merge patch, as for one host; `state: drain` is all that can be set, and null revokes it.
      parameters:
        - { name: zone, in: query, schema: { type: string } }
        - { name: region, in: query, schema: { type: string } }
        - { name: ip, in: query, description: The IP address of hosts., schema: { type: string } }
        - { name: tag, in: query, description: "A tag as NAME=VALUE; may be given several times.", schema: { type: array, items: { type: string } } }
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      requestBody:
        required: true
        content:
          application/merge-patch+json: &selected
            schema: { $ref: "#/components/schemas/HostPatch" }
            example: { state: drain, expires_in: 2h, reason: maintenance }
          application/json: *selected
      responses:
        "200":
          description: The override, and what is left in service of the hosts. With `dry_run`, what would change.
          headers:
            ETag: { $ref: "#/components/headers/OverrideTag" }
          content:
            application/json:
              schema:
                oneOf: [{ $ref: "#/components/schemas/Selected" }, { $ref: "#/components/schemas/SelectionPreview" }]
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "409": { $ref: "#/components/responses/TooFew" }
        "412": { $ref: "#/components/responses/Stale" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }

  /register/{service}:
    parameters:
      - $ref: "#/components/parameters/service"
    put:
      tags: [programs]
      operationId: registerHere
      summary: Register a program at the address that the request comes from
      description: As `PUT /register/{service}/{address}`, with the IP address of the connection and the `port` of the body.
      parameters:
        - name: hold
          in: query
          description: |
            Whether the request stays open. Its answer has a line whenever something changes for the endpoint or the EDS servers, and an
            empty one each 15 s. The endpoint is registered for as long, and looked at when the connection ends, as it does with the process.
          schema: { type: boolean }
      requestBody:
        content:
          application/json:
            schema: { $ref: "#/components/schemas/RegistrationRequest" }
            example: { port: 9000, health: /healthz }
      responses:
        "200":
          description: What becomes of the endpoint, and when to send the request again.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Registration" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "409": { $ref: "#/components/responses/Taken" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }

  /register/{service}/{address}:
    parameters:
      - $ref: "#/components/parameters/service"
      - name: address
        in: path
        required: true
        description: Where the program serves, an ip:port. It is one of the machine that sends the request, or in `--allow-address`. An operator may end the registration at any.
        schema: { type: string }
        example: 127.0.0.1:9000
    put:
      tags: [programs]
      operationId: register
      summary: Register a program, renew its registration, or change it
      description: |
        The same request does all three. The program sends it again after `again_in_s`, to any EDS server. An endpoint whose
        program is late is served for as long as it answers its health check; one whose port refuses is out until the next request.
      parameters:
        - name: hold
          in: query
          description: |
            Whether the request stays open. Its answer has a line whenever something changes for the endpoint or the EDS servers, and an
            empty one each 15 s. The endpoint is registered for as long, and looked at when the connection ends, as it does with the process.
          schema: { type: boolean }
      requestBody:
        content:
          application/json:
            schema: { $ref: "#/components/schemas/RegistrationRequest" }
            example: { health: /healthz }
      responses:
        "200":
          description: What becomes of the endpoint, and when to send the request again.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Registration" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "409": { $ref: "#/components/responses/Taken" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }
    delete:
      tags: [programs]
      operationId: deregister
      summary: End a registration
      description: |
        Clients send no new requests to the endpoint. With `wait=acked` the answer comes once none has one in flight: then the program may end.
      parameters:
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
      responses:
        "200":
          description: With `wait`, whether no client has a request for the endpoint.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Deregistration" }
        "204":
          description: Without `wait`. Clients are told, and finish what they have begun.
        "404":
          description: Nothing is registered there for the service.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "409": { $ref: "#/components/responses/Taken" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }

  /routes:
    get:
      tags: [routes]
      operationId: listRoutes
      summary: Which service answers which host and path
      responses:
        "200":
          description: The routes by host, the longest prefix first, and the claims of services that are not followed.
          headers:
            X-Rollcall-Unsettled: { $ref: "#/components/headers/Unsettled" }
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [routes, conflicts]
                properties:
                  routes:
                    type: array
                    items: { $ref: "#/components/schemas/Route" }
                  conflicts:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [host, prefix, service, has, reason]
                      properties:
                        host: { type: string }
                        prefix: { type: string }
                        service: { type: string, description: That claims the route. }
                        has: { type: string, description: "The service that has the host or the path; empty if the claim is not allowed." }
                        reason: { type: string }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /edsservice/{service}/split:
    parameters:
      - $ref: "#/components/parameters/service"
    put:
      tags: [services]
      operationId: splitService
      summary: Share the requests of a service among groups of its hosts
      description: |
        The hosts are grouped by the value of one tag; within a group they share by their own weights. The weights follow
        who joins and leaves. Replaces the split that exists, with its end and its reason: send these again to keep them.
      parameters:
        - $ref: "#/components/parameters/ahead"
        - $ref: "#/components/parameters/expiresIn"
        - $ref: "#/components/parameters/until"
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Split" }
            example: { tag: version, shares: { "2": 5 }, rest: 95 }
      responses:
        "200":
          description: The service with its split. With `dry_run`, what would change.
          headers:
            ETag: { $ref: "#/components/headers/OverrideTag" }
          content:
            application/json:
              schema:
                oneOf: [{ $ref: "#/components/schemas/Service" }, { $ref: "#/components/schemas/Preview" }]
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NotFound" }
        "409":
          description: Weights cannot give these shares, or fewer hosts than `keep` would be served. Nothing was changed.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "412": { $ref: "#/components/responses/Stale" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "503": { $ref: "#/components/responses/NotSettled" }
        "507": { $ref: "#/components/responses/Full" }
    patch:
      tags: [services]
      operationId: steerRamp
      summary: Change the course of a ramp at all EDS servers
      description: |
        `pause` keeps the group at its share. `go` takes the next step at once, and the ramp continues from there. `back` takes
        all requests from the group, for good. This server does so within a second, the others when they receive it.
      parameters:
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/actor"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [ramp]
              properties:
                ramp: { type: string, enum: [pause, go, back] }
            example: { ramp: pause }
      responses:
        "200":
          description: The ramp.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Ramp" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404":
          description: The service has no ramp.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "409":
          description: The ramp was taken back, or is at its last step.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "412": { $ref: "#/components/responses/Stale" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }
    delete:
      tags: [services]
      operationId: deleteSplit
      summary: Have all hosts share the requests by their own weights again
      parameters:
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      responses:
        "200": { $ref: "#/components/responses/Revoked" }
        "204":
          description: It is over.
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/OverrideNotFound" }
        "409": { $ref: "#/components/responses/TooFew" }
        "412": { $ref: "#/components/responses/Stale" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }
  /routes/{host}:
    parameters:
      - name: host
        in: path
        required: true
        description: A host name without a port; upper and lower case are the same.
        schema: { type: string, minLength: 1 }
        example: shop.example.org
    put:
      tags: [routes]
      operationId: setRoute
      summary: Set which services answer a host or a path
      description: |
        Comes before what services claim. Replaces the operators' route that exists, with its end and its reason: send these
        again to keep them. Several services share the requests by their weights.
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/ahead"
        - $ref: "#/components/parameters/expiresIn"
        - $ref: "#/components/parameters/until"
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                service: { type: string, description: Or `services`. }
                services: { $ref: "#/components/schemas/Shares" }
            example: { services: { shop: 95, shop-next: 5 } }
      responses:
        "200":
          description: The route. With `dry_run`, what would change.
          headers:
            ETag: { $ref: "#/components/headers/OverrideTag" }
          content:
            application/json:
              schema:
                oneOf: [{ $ref: "#/components/schemas/Route" }, { $ref: "#/components/schemas/RoutePreview" }]
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404":
          description: A service is unknown. With `ahead=true` it need not exist yet.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "412": { $ref: "#/components/responses/Stale" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "503": { $ref: "#/components/responses/NotSettled" }
        "507": { $ref: "#/components/responses/Full" }
    delete:
      tags: [routes]
      operationId: deleteRoute
      summary: Revoke an operators' route
      description: The claims of services count again.
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      responses:
        "200":
          description: With `wait`, whether that was acknowledged. With `dry_run`, what would change.
          content:
            application/json:
              schema:
                oneOf: [{ $ref: "#/components/schemas/Revoked" }, { $ref: "#/components/schemas/RoutePreview" }]
        "204":
          description: It is over.
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404":
          description: No operator has set this route.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "412": { $ref: "#/components/responses/Stale" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }

  /overrides:
    get:
      tags: [overrides]
      operationId: listOverrides
      summary: All overrides in force
      parameters:
        - name: service
          in: query
          description: Only overrides for this service.
          schema: { type: string }
      responses:
        "200":
          description: The overrides, routes first, then sorted by service and host; the manual list comes first.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [overrides]
                properties:
                  overrides:
                    type: array
                    items: { $ref: "#/components/schemas/Override" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

    delete:
      tags: [overrides]
      operationId: revokeOverrides
      summary: Revoke all overrides of a service
      description: Those for single hosts and the manual list, all at once.
      parameters:
        - name: service
          in: query
          required: true
          schema: { type: string, minLength: 1, maxLength: 200 }
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      responses:
        "200": { $ref: "#/components/responses/Revoked" }
        "204":
          description: The service has no override any more.
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404":
          description: The service has no override.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "409": { $ref: "#/components/responses/TooFew" }
        "412": { $ref: "#/components/responses/Stale" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }

  /overrides/{id}:
    parameters:
      - name: id
        in: path
        required: true
        description: The same on every EDS server.
        schema: { type: string, pattern: "^[0-9a-f]{16}$" }
    get:
      tags: [overrides]
      operationId: getOverride
      summary: One override
      responses:
        "200":
          description: The override.
          headers:
            ETag: { $ref: "#/components/headers/OverrideTag" }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Override" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/OverrideNotFound" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
    delete:
      tags: [overrides]
      operationId: revokeOverride
      summary: Revoke an override
      parameters:
        - $ref: "#/components/parameters/reason"
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      responses:
        "200": { $ref: "#/components/responses/Revoked" }
        "204":
          description: It is over.
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/OverrideNotFound" }
        "409": { $ref: "#/components/responses/TooFew" }
        "412": { $ref: "#/components/responses/Stale" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }

  /declared:
    get:
      tags: [overrides]
      operationId: listDeclared
      summary: All overrides in force as one document
      description: In the form of a declared state, whoever has them, without those for single processes.
      responses:
        "200":
          description: The overrides.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/DeclaredState" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /declared/{owner}:
    parameters:
      - name: owner
        in: path
        required: true
        description: The name of a certificate or a token, as the audit has it; it may have slashes.
        schema: { type: string, minLength: 1 }
        example: ci
    get:
      tags: [overrides]
      operationId: getDeclared
      summary: What an owner has declared
      description: Without what another actor has changed since.
      responses:
        "200":
          description: The overrides of this owner; empty where it has none.
          headers:
            ETag:
              description: Of all of them; `auto` without any.
              schema: { type: string }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/DeclaredState" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
    put:
      tags: [overrides]
      operationId: declare
      summary: Declare a state
      description: |
        Makes the overrides of the owner those in the body, in one transaction. Only who has that name may do so. Overrides that
        the owner has declared before and that are no longer in the body are revoked. What others have stays: where it differs
        from the body the request is refused with 409, unless `force=true`.
      parameters:
        - name: force
          in: query
          description: The owner takes all that the body names, whoever has changed it.
          schema: { type: boolean }
        - name: import
          in: query
          description: The owner takes the overrides of others that are as in the body. Nothing else changes.
          schema: { type: boolean }
        - $ref: "#/components/parameters/dryRun"
        - $ref: "#/components/parameters/keep"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/timeout"
        - $ref: "#/components/parameters/ifMatch"
        - $ref: "#/components/parameters/actor"
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/DeclaredState" }
            example:
              services: { payments: { near: zone, hosts: { "10.0.0.7:8081": { state: drain, reason: disk errors } } } }
              routes: { shop.example.org/api: shop }
      responses:
        "200":
          description: What was changed. With `dry_run`, what would change, and the conflicts.
          headers:
            ETag:
              description: Of all overrides of the owner after the change; with `dry_run` before it.
              schema: { type: string }
          content:
            application/json:
              schema:
                oneOf: [{ $ref: "#/components/schemas/Applied" }, { $ref: "#/components/schemas/AppliedPreview" }]
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "409":
          description: Other actors have set otherwise what is declared, or too few endpoints would be left.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "412": { $ref: "#/components/responses/Stale" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }

  /diff/{owner}:
    parameters:
      - name: owner
        in: path
        required: true
        description: Who would declare the state.
        schema: { type: string, minLength: 1 }
        example: ci
    post:
      tags: [overrides]
      operationId: diffDeclared
      summary: What a declared state would change
      description: The answer to `PUT /declared/{owner}` with `dry_run`, whoever asks. Nothing changes, so the role viewer is enough.
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/DeclaredState" }
            example:
              services: { payments: { near: zone } }
      responses:
        "200":
          description: What would change, and the conflicts.
          headers:
            ETag:
              description: Of all overrides of the owner.
              schema: { type: string }
          content:
            application/json:
              schema: { $ref: "#/components/schemas/AppliedPreview" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "412": { $ref: "#/components/responses/Stale" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }

  /audit:
    get:
      tags: [overrides]
      operationId: listAudit
      summary: All changes by operators
      description: |
        Newest first, each with the override that it replaced. Kept for 90 days, 100,000 entries or 256 MiB. A page with long
        lists can have fewer entries than its limit: continue with `before` until `next` is absent. It has the changes made at
        this server, and those of other servers that this one received: of several made while it was away, the last alone.
      parameters:
        - name: since
          in: query
          description: "A time, or an age."
          schema: { type: string }
          example: 24h
        - name: limit
          in: query
          schema: { type: integer, minimum: 1, maximum: 1000, default: 100 }
        - name: before
          in: query
          description: The `next` of the previous page.
          schema: { type: string, pattern: "^[0-9a-f]{16}$" }
      responses:
        "200":
          description: A page.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [audit]
                properties:
                  audit:
                    type: array
                    items: { $ref: "#/components/schemas/Entry" }
                  next: { type: string, description: Absent on the last page. }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }

  /history:
    get:
      tags: [fleet]
      operationId: listHistory
      summary: Changes of state
      description: |
        Changes of state of endpoints, services and guards as this server saw them, newest first, over its restarts
        too. It keeps 4 MB of them, and 100 for each endpoint.
      parameters:
        - name: service
          in: query
          schema: { type: string }
        - name: host
          in: query
          description: An endpoint, by its ip:port or by the id of its process.
          schema: { type: string }
          example: 127.0.0.1:8081
        - name: since
          in: query
          description: "A time, or an age."
          schema: { type: string }
          example: 1h
        - name: limit
          in: query
          schema: { type: integer, minimum: 1, maximum: 10000, default: 100 }
      responses:
        "200":
          description: The latest changes.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [history]
                properties:
                  history:
                    type: array
                    items: { $ref: "#/components/schemas/StateChange" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /timeline:
    get:
      tags: [fleet]
      operationId: getTimeline
      summary: What went wrong within a day, and what operators changed
      description: |
        Outages as this server saw them, over its restarts too. A service has one while no endpoint of it serves, and while a
        tenth of its requests or more fail, of at least 50 within 10 s. What fails again within 30 s is the same outage.
      parameters:
        - name: service
          in: query
          description: Only this one, with changes that are about several.
          schema: { type: string }
        - name: since
          in: query
          description: A time, or an age. A day is the most.
          schema: { type: string, default: 24h }
          example: 8h
      responses:
        "200":
          description: The outages and the changes.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Timeline" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /events:
    get:
      tags: [overrides]
      operationId: streamEvents
      summary: What changes, as server-sent events
      description: |
        The names of the events are member, endpoint, override, client and guard; data is a JSON object, of the schema
        MemberEvent, EndpointEvent, OverrideEvent, ClientEvent or GuardEvent: `change` and the state
        after it, or the last state of what was removed. A change that is undone at once may be left out. A comment is sent
        every 15 s.

        An event progress (ProgressEvent) says how many xDS clients of this server have acknowledged the last change of a
        service. There are at most 10 a second for a service, until all clients have acknowledged it. They have no id: a
        reader that connects first gets the latest one of each service of which a client is behind.

        With Last-Event-ID the stream continues after that event. If this server does not have it, because
        it is too old (4,096 are kept) or from another server, the first event is `reset`: read the whole state again. A reader that is
        too slow is disconnected. At most 256 readers are allowed.
      parameters:
        - name: Last-Event-ID
          in: header
          schema: { type: string }
      responses:
        "200":
          description: A stream that ends when the server stops or its reader is too slow.
          content:
            text/event-stream:
              schema: { type: string }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "503":
          description: Too many readers are connected, or the server is stopping.
          headers:
            Retry-After: { $ref: "#/components/headers/RetryAfter" }
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }

  /guards:
    get:
      tags: [fleet]
      operationId: listGuards
      summary: Guards, and isolation
      description: |
        A guard keeps the silent hosts of a service in service when more than half of its hosts stopped answering within
        30 s. It ends when they answer again, are proven dead, or after --guard-hold. A server that no endpoint answers is
        isolated and removes none. A host that refuses connections while its process answers a challenge is always kept,
        for as long as the process answers.
      responses:
        "200":
          description: The active guards, by service.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [isolated, guards]
                properties:
                  isolated: { type: boolean }
                  guards:
                    type: object
                    additionalProperties: { $ref: "#/components/schemas/Guard" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /guards/{service}:
    parameters:
      - $ref: "#/components/parameters/service"
    delete:
      tags: [fleet]
      operationId: confirmGuard
      summary: Confirm that the silent hosts are dead
      description: Ends the guard. Hosts that are silent now are not served until they answer again.
      responses:
        "204":
          description: The guard was released.
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404":
          description: No guard is active for this service.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }

  /members:
    get:
      tags: [fleet]
      operationId: listMembers
      summary: The pool
      description: All members that are or recently were in the pool, with those that are refused and why.
      responses:
        "200":
          description: The members, sorted by id.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [members]
                properties:
                  members:
                    type: array
                    items: { $ref: "#/components/schemas/Member" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /keys:
    get:
      tags: [fleet]
      operationId: listKeys
      summary: The keys that gossip is encrypted with
      description: Asks every live member, which takes up to 5 s. A key is named by its fingerprint.
      responses:
        "200":
          description: The keys, and how many members have each.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Keys" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
    post:
      tags: [fleet]
      operationId: addKey
      deprecated: true
      summary: No longer supported; keys are not sent over the network
      responses:
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "410":
          description: Add the key to the key file of each member, which rereads it.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
  /keys/{fingerprint}:
    parameters:
      - name: fingerprint
        in: path
        required: true
        description: The beginning of one key's fingerprint.
        schema: { type: string, pattern: "^[0-9a-f]+$" }
      - name: without
        in: query
        required: false
        description: The ids of members that may be locked out, separated by commas. An EDS server that answers is not allowed.
        schema: { type: string }
    put:
      tags: [fleet]
      operationId: useKey
      summary: Encrypt with this key on all members; all must have it
      responses:
        "200":
          description: The keys after the change.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Keys" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404":
          description: No key has such a fingerprint.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "409":
          description: It would lock a member out; nothing was changed.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
    delete:
      tags: [fleet]
      operationId: removeKey
      summary: Remove a key, with which no member may encrypt, from all members
      responses:
        "200":
          description: The keys after the change.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Keys" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404":
          description: No key has such a fingerprint.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "409":
          description: It would lock a member out; nothing was changed.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }

  /invitations:
    post:
      tags: [fleet]
      operationId: invite
      summary: Invite a machine to join
      description: >-
        Returns a token, which the machine shows to this server (`rollcall join`). It counts once, for an hour, unless the request says
        otherwise.
      requestBody:
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Invite" }
            example: { role: upstream, for: 1h }
      responses:
        "201":
          description: The invitation.
          content:
            application/json:
              schema: { $ref: "#/components/schemas/Invitation" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NoMachines" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }
  /machines:
    get:
      tags: [fleet]
      operationId: listMachines
      summary: The machines that have joined by an invitation
      responses:
        "200":
          description: The machines, by name. All EDS servers have the same ones.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [machines]
                properties:
                  machines: { type: array, items: { $ref: "#/components/schemas/Machine" } }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404": { $ref: "#/components/responses/NoMachines" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
  /machines/{machine}:
    parameters:
      - name: machine
        in: path
        required: true
        description: The machine's name, or the beginning of its key.
        schema: { type: string }
    delete:
      tags: [fleet]
      operationId: revokeMachine
      summary: Refuse a machine's certificate from now on, and end its connections
      description: >-
        If the machine has the pool's gossip keys, a new one is made. The other members receive it within a minute; then it has to be used,
        and the old ones have to be removed, as `rollcall machines revoke` does.
      responses:
        "200":
          description: The machine, and the new key.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [machine]
                properties:
                  machine: { $ref: "#/components/schemas/Machine" }
                  key: { type: string, description: Fingerprint of the new gossip key. }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "404":
          description: No such machine has joined, or none can join.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "409":
          description: Several machines have this name. The answer has their keys.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
  /join:
    post:
      tags: [fleet]
      operationId: join
      summary: Join the fleet with the token of an invitation
      description: The body and the answer are those of `rollcall join`, and may change with it. The token is the only credential.
      security: []
      requestBody: { content: { application/json: { schema: { type: object } } } }
      responses:
        "200":
          description: A certificate, and what else the role may have.
          content:
            application/json:
              schema: { type: object }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403":
          description: The token or the certificate does not count; `detail` says why.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "404": { $ref: "#/components/responses/NoMachines" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }
  /renew:
    post:
      tags: [fleet]
      operationId: renew
      summary: Renew the certificate and the keys of a machine that has joined
      description: The same for a machine that shows its certificate.
      security: []
      requestBody: { content: { application/json: { schema: { type: object } } } }
      responses:
        "200":
          description: A certificate, and what else the role may have.
          content:
            application/json:
              schema: { type: object }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403":
          description: The token or the certificate does not count; `detail` says why.
          content:
            application/problem+json:
              schema: { $ref: "#/components/schemas/Problem" }
        "404": { $ref: "#/components/responses/NoMachines" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "500": { $ref: "#/components/responses/Failed" }
        "507": { $ref: "#/components/responses/Full" }

  /clients:
    get:
      tags: [fleet]
      operationId: listClients
      summary: Every xDS client
      description: |
        One entry for each Envoy: its gRPC streams with the same node id and peer address together, or a node that polls over
        REST. A node is removed after three missed polls, and not before 60 s.
      parameters:
        - name: node
          in: query
          description: Only those with this node id.
          schema: { type: string }
        - name: service
          in: query
          description: Only those that ask for this service.
          schema: { type: string }
      responses:
        "200":
          description: The clients.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [clients]
                properties:
                  clients:
                    type: array
                    items: { $ref: "#/components/schemas/Client" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /clients/certificates:
    put:
      tags: [fleet]
      operationId: reportCertificates
      summary: Report what is wrong with the certificates that an Envoy shows to its callers
      description: >-
        `rollcall envoy run --tls-dir` sends it, every 10 s while there are problems. They are among those of `GET /status` for 35 s, or
        until the next report of the same address, node and listener. Texts are cut at 400 bytes. Viewers may send it.
      requestBody:
        content:
          application/json:
            schema:
              type: object
              properties:
                node: { type: string }
                listener: { type: string }
                problems:
                  type: array
                  maxItems: 10
                  items:
                    type: object
                    properties:
                      name: { type: string, description: "What it is about, such as a file." }
                      text: { type: string }
            example: { node: envoy, listener: "0.0.0.0:443", problems: [] }
      responses:
        "204": { description: The report is taken. }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "507": { $ref: "#/components/responses/Full" }

  /v3/discovery:endpoints:
    post:
      tags: [discovery]
      operationId: discoverV3
      summary: The assignments of the requested services
      description: |-
        A request for one service from a client that has the current version is answered when the assignment changes, or
        with 304 after half of `x-envoy-expected-rq-timeout-ms`, 5 s at most; without that header at once.
      requestBody: { $ref: "#/components/requestBodies/DiscoveryRequest" }
      responses:
        "200": { $ref: "#/components/responses/Discovery" }
        "304": { $ref: "#/components/responses/NotModified" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "503": { $ref: "#/components/responses/NotSettled" }

  /v2/discovery:endpoints:
    post:
      tags: [discovery]
      operationId: discoverV2
      summary: The same, with the type URLs of Envoy's v2 API
      requestBody: { $ref: "#/components/requestBodies/DiscoveryRequest" }
      responses:
        "200": { $ref: "#/components/responses/Discovery" }
        "304": { $ref: "#/components/responses/NotModified" }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "413": { $ref: "#/components/responses/TooLarge" }
        "415": { $ref: "#/components/responses/UnsupportedMediaType" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "503": { $ref: "#/components/responses/NotSettled" }

  /v1/registration/{service}:
    get:
      tags: [discovery]
      operationId: discoverV1
      summary: The hosts of one service, in the form of Envoy's v1 API
      parameters:
        - $ref: "#/components/parameters/service"
      responses:
        "200":
          description: The hosts that are served; none for an unknown service.
          content:
            application/json:
              schema:
                type: object
                additionalProperties: false
                required: [hosts]
                properties:
                  hosts:
                    type: array
                    items:
                      type: object
                      additionalProperties: false
                      required: [ip_address, port, tags]
                      properties:
                        ip_address: { type: string, example: 127.0.0.1 }
                        port: { type: integer, minimum: 1, maximum: 65535, example: 18080 }
                        tags:
                          type: object
                          additionalProperties: false
                          required: [az, canary, load_balancing_weight]
                          properties:
                            az: { type: string, example: us-central1-a }
                            canary: { type: boolean }
                            load_balancing_weight: { type: integer, minimum: 1, maximum: 65535, example: 50 }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "503": { $ref: "#/components/responses/NotSettled" }

  /healthz:
    get:
      tags: [server]
      operationId: healthz
      summary: Is it alive
      responses:
        "200":
          description: It is.
          content:
            text/plain:
              schema: { type: string, example: ok }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /readyz:
    get:
      tags: [server]
      operationId: readyz
      summary: Has gossip settled
      responses:
        "200":
          description: It has.
          content:
            text/plain:
              schema: { type: string, example: ready }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "503": { $ref: "#/components/responses/NotSettled" }

  /prometheus/sd:
    get:
      tags: [server]
      operationId: prometheusTargets
      summary: All endpoints, as targets of Prometheus' HTTP service discovery
      description: |
        One group for each endpoint, also for those that are out of service: `__meta_rollcall_served` says which are not.
        Prometheus keeps its last list when the answer is not 200.
      responses:
        "200":
          description: The targets; none is an empty list.
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [targets, labels]
                  additionalProperties: false
                  properties:
                    targets: { type: array, items: { type: string, example: "10.0.0.1:8081" } }
                    labels: { type: object, additionalProperties: { type: string }, example: { __meta_rollcall_service: payments } }
        "400": { $ref: "#/components/responses/BadRequest" }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }
        "503": { $ref: "#/components/responses/NotSettled" }

  /metrics:
    get:
      tags: [server]
      operationId: metrics
      summary: Metrics for Prometheus
      responses:
        "200":
          description: Prometheus' text format.
          content:
            text/plain:
              schema: { type: string }
        "401": { $ref: "#/components/responses/Unauthorized" }
        "403": { $ref: "#/components/responses/Forbidden" }
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

  /openapi.yaml:
    get:
      tags: [server]
      operationId: openapi
      summary: This document
      responses:
        "200":
          description: OpenAPI 3.
          content:
            application/yaml:
              schema: {}
        "421": { $ref: "#/components/responses/Misdirected" }
        "429": { $ref: "#/components/responses/TooManyRequests" }

security: # as the server was started: none, or a token, or a client certificate
  - {}
  - token: []
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
  parameters:
    service:
      name: service
      in: path
      required: true
      description: The service's name, which is Envoy's EDS resource name; 1 to 200 bytes without a slash.
      schema: { type: string, minLength: 1, maxLength: 200, pattern: "^[^/ ]+$" }
      example: myservice
    host:
      name: host
      in: path
      required: true
      description: A member's uuid, or an ip:port such as 10.0.0.7:8081 or [2001:db8::1]:80.
      schema: { type: string }
      example: 127.0.0.1:8081
    expiresIn:
      name: expires_in
      in: query
      description: The duration after which the override ends; without it the override has no end.
      schema: { $ref: "#/components/schemas/Duration" }
    until:
      name: until
      in: query
      description: The time at which it ends, instead of `expires_in`. The `until` of an answer can be sent back unchanged.
      schema: { type: string, format: date-time }
    reason:
      name: reason
      in: query
      description: The reason, shown to other operators and in the audit.
      schema: { $ref: "#/components/schemas/Reason" }
    prefix:
      name: prefix
      in: query
      description: The part of the host's paths, in whole segments; all of them without it.
      schema: { type: string }
      example: /api
    ahead:
      name: ahead
      in: query
      description: Accept services that do not exist yet.
      schema: { type: boolean }
    dryRun:
      name: dry_run
      in: query
      description: Change nothing, and answer with 200 and a Preview of what the write would change.
      schema: { type: boolean }
    also:
      name: also
      in: query
      description: Further hosts of the service, separated by commas, that a dry run changes alike. Without dry_run=true it is refused.
      schema: { type: string }
      example: 10.0.0.8:8081,10.0.0.9:8081
    keep:
      name: keep
      in: query
      description: >-
        Refuse the write with 409 when fewer hosts of the service than this would be served after it, by what this server
        knows; decided in the transaction that stores it.
      schema: { type: integer, minimum: 0 }
    wait:
      name: wait
      in: query
      description: >-
        Answer once every client of every EDS server has acknowledged the change, or after `timeout`: `acked` says which.
        The write stays in any case. Then no Envoy sends new requests to a host that was removed; those in flight finish.
      schema: { type: string, enum: [acked] }
    timeout:
      name: timeout
      in: query
      description: How long `wait` lasts, such as 30s, at most 10m; 10s without it.
      schema: { type: string }
    ifMatch:
      name: If-Match
      in: header
      description: The value of ETag, `"auto"` for no override, or `*` for anything that exists.
      schema: { type: string }
    actor:
      name: X-Rollcall-Actor
      in: header
      description: The person who makes the change.
      schema: { type: string, maxLength: 200 }

  headers:
    ServiceTag:
      description: Strong; of all overrides of the service, or `"auto"` without any. The same on every EDS server that has the same overrides.
      schema: { type: string }
    OverrideTag:
      description: Strong; of the override, or `"auto"` without one.
      schema: { type: string }
    Unsettled:
      description: Present while gossip has not settled, so the list may be incomplete.
      schema: { type: string, enum: ["true"] }
    RetryAfter:
      description: Seconds.
      schema: { type: integer }

  requestBodies:
    HostList:
      required: true
      content:
        application/json:
          schema: { $ref: "#/components/schemas/HostList" }
          example:
            hosts:
              - ip_address: 127.0.0.1
                port: 18080
                tags:
                  az: us-central1-a
                  canary: false
                  load_balancing_weight: 50
    DiscoveryRequest:
      required: true
      description: A DiscoveryRequest in protobuf's JSON form.
      content:
        application/json:
          schema:
            type: object
            properties:
              version_info:
                type: string
                description: The version of the last answer; 304 if it is still current.
              node: { type: object }
              resource_names:
                type: array
                minItems: 1
                maxItems: 100
                items: { type: string }
          example:
            node: { id: console, cluster: console }
            resource_names: [myservice]

  responses:
    NoMachines:
      description: "This server has no CA of its own, so that no machine can join: see `--ip`."
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    BadRequest:
      description: The request is invalid; `detail` names the field.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    NotFound:
      description: The service has no hosts. It may have overrides for hosts that have not joined yet.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Unauthorized:
      description: |
        The request has no token and no client certificate, or an unknown token.
      headers:
        WWW-Authenticate:
          schema: { type: string }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Forbidden:
      description: |
        The role does not allow it: changes need an operator, reading needs a viewer, and an Envoy reads the services of its policy.
        Requests from pages of other sites are refused, too.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Misdirected:
      description: The Host header has a name that is not this server's; --http-host adds names. Discovery checks it only for browsers.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    TooManyRequests:
      description: The client's IP address has sent too many requests in this second.
      headers:
        Retry-After: { $ref: "#/components/headers/RetryAfter" }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Taken:
      description: Another one has registered the address and renews it, or this instance of the program has ended its registration.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    TooLarge:
      description: The body is longer than 1 MiB.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    UnsupportedMediaType:
      description: The content type is not supported.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Failed:
      description: The server could not store the override; see its log.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Stale:
      description: If-Match does not match, since another request changed the override, or If-None-Match does. Nothing was changed.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Full:
      description: The limit of 10,000 overrides in force is reached, or for a route nine tenths of it.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Host:
      description: The host under this name. `endpoint` is absent while no process has the address; the override applies once one has.
      headers:
        ETag: { $ref: "#/components/headers/OverrideTag" }
      content:
        application/json:
          schema: { $ref: "#/components/schemas/NamedHost" }
    PatchedHost:
      description: The host as the override has it. With `dry_run`, what would change.
      headers:
        ETag: { $ref: "#/components/headers/OverrideTag" }
      content:
        application/json:
          schema:
            oneOf: [{ $ref: "#/components/schemas/NamedHost" }, { $ref: "#/components/schemas/Preview" }]
    Preview:
      description: With `dry_run`, what the write would change. Nothing was changed.
      content:
        application/json:
          schema: { $ref: "#/components/schemas/Preview" }
    Revoked:
      description: With `wait`, what is left of the service, and whether that was acknowledged. With `dry_run`, what would change.
      content:
        application/json:
          schema:
            oneOf:
              - $ref: "#/components/schemas/Revoked"
              - $ref: "#/components/schemas/Preview"
              - $ref: "#/components/schemas/RoutePreview"
              - $ref: "#/components/schemas/SelectionPreview"
    TooFew:
      description: Fewer hosts than `keep` would be served. Nothing was changed.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    HostNotFound:
      description: The host does not exist, or has no override.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    OverrideNotFound:
      description: No override in force has this id.
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    NotSettled:
      description: Gossip has not settled, so the answer is unknown.
      headers:
        Retry-After:
          description: Seconds.
          schema: { type: integer }
      content:
        application/problem+json:
          schema: { $ref: "#/components/schemas/Problem" }
    Discovery:
      description: A DiscoveryResponse in protobuf's JSON form.
      content:
        application/json:
          schema:
            type: object
            additionalProperties: false
            required: [version_info, type_url, resources]
            properties:
              version_info: { type: string, description: Changes only when the content does. }
              type_url: { type: string }
              resources:
                type: array
                description: One ClusterLoadAssignment for each name; without endpoints if none is served.
                items: { type: object }
    NotModified:
      description: The client has the current version.

  schemas:
    RegistrationRequest:
      type: object
      additionalProperties: false
      properties:
        port: { type: integer, minimum: 1, maximum: 65535, description: Where the path has no address. }
        health: { type: string, default: tcp, description: "A path such as /healthz that answers with 200, `tcp`, or `none`: then silence alone ends it." }
        interval: { type: string, description: "Between two checks, such as 2s." }
        timeout: { type: string, description: "Of one check, such as 500ms." }
        weight: { type: integer, minimum: 1, maximum: 65535, default: 1 }
        zone: { type: string }
        region: { type: string }
        canary: { type: boolean }
        tags: { type: object, additionalProperties: { type: string } }
        routes: { type: array, items: { type: string }, description: "Hosts and paths that the service answers, such as shop.example.org/api." }
        protocol: { type: string, enum: [h2], description: HTTP/1.1 without it. }
        instance: { type: string, maxLength: 200, description: "Any text that is new at each start of the program: a renewal that is still under way then does not undo its end." }
    Registered:
      type: object
      additionalProperties: false
      description: Who has registered it by a request; absent for others.
      required: [by, server]
      properties:
        by: { type: string, description: "The name of a token or certificate, or an IP address." }
        renewed: { type: string, format: date-time, description: "The last time; absent where another EDS server hears it." }
        late: { type: boolean, description: "It is not renewed in time, and served for as long as it answers." }
        server: { type: string, format: uuid, description: The EDS server that hears it. }
    Registration:
      type: object
      additionalProperties: false
      required: [served, again_in_s, expires_in_s, servers]
      properties:
        served: { type: boolean }
        cause: { type: string, description: Why it is not served. }
        acked:
          type: object
          additionalProperties: false
          description: How many of this server's clients have acknowledged it; missing without any.
          required: [have, of]
          properties: { have: { type: integer }, of: { type: integer } }
        again_in_s: { type: integer, description: How long after the end of this answer the program sends the request again. }
        expires_in_s: { type: integer, description: When the registration is late without that. }
        servers: { type: array, items: { type: string }, description: Where EDS servers take the request. }
        earlier: { type: array, items: { type: string }, description: "EDS servers of a release that knows no registrations: their Envoys do not get the endpoint." }
    Deregistration:
      type: object
      additionalProperties: false
      required: [acked]
      properties:
        acked: { type: boolean, description: No client has a request for the endpoint. }
        behind: { type: string, description: Who has. }
    Invite:
      type: object
      additionalProperties: false
      properties:
        role: { type: string, enum: [upstream, envoy, eds, operator], default: upstream }
        for: { type: string, description: How long the token counts., default: 1h }
        uses: { type: integer, minimum: 1, maximum: 1000, default: 1 }
        ip_address: { type: string, description: The one machine that may use it. An EDS server needs it. }

    Invitation:
      type: object
      additionalProperties: false
      required: [id, token, server, role, uses, until]
      properties:
        id: { type: string, description: "For logs and the audit; does not reveal the token." }
        token: { type: string }
        server: { type: string, description: "Where to join, as ip:port: this server alone accepts the token." }
        role: { type: string }
        uses: { type: integer }
        until: { type: string, format: date-time }

    Machine:
      type: object
      additionalProperties: false
      required: [name, key, role, ip_address, invitation, joined, until]
      properties:
        name: { type: string }
        key: { type: string, description: Checksum of its public key. }
        role: { type: string }
        ip_address: { type: string, description: From which it came last. }
        invitation: { type: string, description: "Its id, and who made it." }
        joined: { type: string, format: date-time }
        until: { type: string, format: date-time, description: "When its certificate ends, unless the machine renews it." }
        revoked: { type: string, format: date-time }
        revoked_by: { type: string }

    Keys:
      type: object
      additionalProperties: false
      required: [members, keys]
      properties:
        members: { type: integer, description: Live members of the pool. }
        keys:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [fingerprint, members, primary]
            properties:
              fingerprint: { type: string }
              members: { type: integer, description: How many accept the key. }
              primary: { type: integer, description: How many encrypt with it. }
        silent:
          type: array
          description: Members that did not answer.
          items: { type: string }
        problems:
          type: array
          description: Members that did not change their keys, or only until they restart.
          items:
            type: object
            additionalProperties: false
            required: [member, problem]
            properties:
              member: { type: string }
              problem: { type: string }
        holders:
          type: array
          description: The keys of each member.
          items:
            type: object
            additionalProperties: false
            required: [member, keys]
            properties:
              member: { type: string }
              keys: { type: array, description: "Fingerprints; the member encrypts with the first.", items: { type: string } }

    Change:
      type: string
      enum: [added, changed, removed]

    MemberEvent:
      type: object
      description: Data of the event `member`, of a process in the pool.
      additionalProperties: false
      required: [change, id, liveness]
      properties:
        change: { $ref: "#/components/schemas/Change" }
        id: { type: string, format: uuid }
        role:
          type: string
          enum: [upstream, eds]
        service: { type: string }
        address: { type: string, description: Where it serves. }
        liveness:
          type: string
          enum: [alive, left, dead]
        late:
          type: boolean
          description: A program that has registered by a request has not come in time. It is served for as long as it answers.
        state: { $ref: "#/components/schemas/State" }
        quarantine: { type: string, description: Why it is refused. }

    EndpointEvent:
      type: object
      description: Data of the event `endpoint`, of a host of a service.
      additionalProperties: false
      required: [change, service, ip_address, port, state, served, load_balancing_weight]
      properties:
        change: { $ref: "#/components/schemas/Change" }
        service: { type: string }
        ip_address: { $ref: "#/components/schemas/IPAddress" }
        port: { $ref: "#/components/schemas/Port" }
        id: { type: string, format: uuid, description: The member that registered itself; a manual host has none. }
        state: { $ref: "#/components/schemas/HostState" }
        served: { type: boolean }
        held: { type: boolean }
        load_balancing_weight: { type: integer, minimum: 1, maximum: 65535 }
        override: { type: string, description: The id of the override for it. }

    OverrideEvent:
      type: object
      description: Data of the event `override`, of an override.
      additionalProperties: false
      required: [change, id, service]
      properties:
        change:
          type: string
          enum: [added, changed, removed, expired]
        id: { type: string }
        service: { type: string, description: Empty for a route and hosts of all services. }
        host: { type: string, description: "A uuid or ip:port, `settings` or `split`; absent for a list, a route and hosts of all services." }
        selector: { $ref: "#/components/schemas/Selector" }
        mode:
          type: string
          enum: [merge, pin]
        state:
          type: string
          enum: [drain, exclude, force]
        load_balancing_weight: { type: integer, minimum: 1, maximum: 65535 }
        protocol: { type: string, enum: [http1, h2] }
        lb_policy: { type: string }
        near: { type: string, enum: [zone, region, "off"] }
        warmup: { type: string, example: 1m0s }
        aperture: { type: string, example: "1000" }
        route: { type: string, description: "HOST[/PREFIX]" }
        services: { $ref: "#/components/schemas/Shares" }
        split: { $ref: "#/components/schemas/Split" }
        actor: { type: string }
        reason: { type: string }
        until: { type: string, format: date-time }

    ClientEvent:
      type: object
      description: Data of the event `client`, of an xDS client that connected, left, or rejected a response.
      additionalProperties: false
      required: [change, node, transport, peer]
      properties:
        change: { $ref: "#/components/schemas/Change" }
        node: { type: string }
        transport: { $ref: "#/components/schemas/Transport" }
        peer: { type: string }
        refused: { type: string, description: "The reason, when it has just rejected a response." }

    GuardEvent:
      type: object
      description: Data of the event `guard`, of a service's guard; without `service`, no endpoint answers this server.
      additionalProperties: false
      required: [change]
      properties:
        change: { $ref: "#/components/schemas/Change" }
        service: { type: string }
        held: { type: integer, minimum: 0 }
        until: { type: string, format: date-time }

    ProgressEvent:
      type: object
      description: Data of the event `progress`, of the last change of a service.
      additionalProperties: false
      required: [service, have, of, behind]
      properties:
        service: { type: string }
        have: { type: integer, minimum: 0, description: How many xDS clients of this server have acknowledged it. }
        of: { type: integer, minimum: 0, description: How many ask for the service. }
        behind:
          type: array
          maxItems: 5
          description: Node ids of the others.
          items: { type: string }

    HostList:
      type: object
      additionalProperties: false
      required: [hosts]
      properties:
        hosts:
          type: array
          maxItems: 10000
          description: No address twice.
          items:
            type: object
            additionalProperties: false
            required: [ip_address, port]
            properties:
              ip_address: { $ref: "#/components/schemas/IPAddress" }
              port: { $ref: "#/components/schemas/Port" }
              tags: { $ref: "#/components/schemas/Tags" }
              probe: { $ref: "#/components/schemas/Probe" }

    NamedHost:
      type: object
      additionalProperties: false
      required: [service, host, served, of]
      properties:
        service: { type: string }
        host: { type: string, description: The uuid or ip:port. }
        override: { $ref: "#/components/schemas/Override" }
        endpoint: { $ref: "#/components/schemas/Host" }
        served: { type: integer, minimum: 0, description: How many addresses of the service are served. }
        of: { type: integer, minimum: 0, description: How many it has. }
        acked: { $ref: "#/components/schemas/AllAcked" }
        acked_by: { $ref: "#/components/schemas/AckedBy" }
        behind: { $ref: "#/components/schemas/Behind" }

    AllAcked:
      type: boolean
      description: Only with `wait`, whether every client of every EDS server has acknowledged the change.
    AckedBy:
      type: integer
      minimum: 0
      description: >-
        Only with `wait`, how many clients have acknowledged the change. Where it is 0 and `acked` is true, no client is
        connected that the change concerns.
    Behind:
      type: array
      description: >-
        Only with `wait` and where `acked` is false, the node ids of some clients that had not acknowledged the change, and
        EDS servers that could not say so, with the reason.
      items: { type: string }

    Revoked:
      type: object
      additionalProperties: false
      required: [service, served, of, acked]
      properties:
        service: { type: string, description: Empty for a route and hosts of all services. }
        route: { type: string, description: "HOST[/PREFIX]" }
        selector: { $ref: "#/components/schemas/Selector" }
        served: { type: integer, minimum: 0, description: "How many addresses of the service, or selected ones, are served." }
        of: { type: integer, minimum: 0, description: How many it has. }
        acked: { $ref: "#/components/schemas/AllAcked" }
        acked_by: { $ref: "#/components/schemas/AckedBy" }
        behind: { $ref: "#/components/schemas/Behind" }

    Preview:
      type: object
      description: What a write would change, by what this server knows.
      additionalProperties: false
      required: [dry_run, service, served, of, clients, hosts]
      properties:
        dry_run: { type: boolean, enum: [true] }
        service: { type: string }
        served:
          type: object
          description: How many addresses of the service are served.
          additionalProperties: false
          required: [before, after]
          properties:
            before: { type: integer, minimum: 0 }
            after: { type: integer, minimum: 0 }
        of: { type: integer, minimum: 0, description: How many addresses it would have. }
        replaces: &replaces
          description: What another operator has set for the same, and which the write ends or changes.
          allOf: [{ $ref: "#/components/schemas/Override" }]
        clients: { type: integer, minimum: 0, description: xDS clients of this server that would receive the change. }
        version: { type: string, description: Of the resulting assignment; absent while no client asks for the service. }
        protocol: &setting
          type: object
          description: Only if it changes.
          additionalProperties: false
          required: [before, after]
          properties:
            before: { type: string }
            after: { type: string }
        lb_policy: *setting
        near: *setting
        warmup: *setting
        aperture: *setting
        split: { $ref: "#/components/schemas/SplitState" }
        hosts:
          type: array
          description: >-
            Those that change, sorted by address. One whose share changes only because another one does is not listed.
          items:
            type: object
            additionalProperties: false
            required: [host, served, share]
            properties:
              host: { type: string, description: An ip:port. }
              served:
                type: object
                additionalProperties: false
                required: [before, after]
                properties:
                  before: { type: boolean }
                  after: { type: boolean }
              share:
                type: object
                description: Of the weight of all that are served, and so of the requests.
                additionalProperties: false
                required: [before, after]
                properties:
                  before: { type: number, minimum: 0, maximum: 1 }
                  after: { type: number, minimum: 0, maximum: 1 }

    Finding:
      type: object
      additionalProperties: false
      required: [kind, text]
      properties:
        kind:
          type: string
          enum: [unsettled, isolated, disk, file, expired, empty, guard, lying, partition, split, refused, conflict, behind, refusing, denied, silent, disagrees, clock, expiring, unsent, name_taken, zone, machine, version, pin, drain, ramp, part, failing, https, lost, unused, leaves_zone, no_zone, no_name, dns_cut, late, ends_soon, without_end, unasked, ca_ends, revoking, unready]
        service: { type: string }
        text: { type: string, description: A sentence for people. }
        command: { type: string, description: The command that shows more. }
        then: { type: string, description: "The command that changes something, once the first has shown that it is right." }
        name: { type: string, description: "What it is about beside its service: a host, a zone, a machine, an Envoy, an EDS server." }
        because: { type: string, description: "The problem that causes this one: its `kind`, `service` and `name`, joined by a space, without empty ones. Absent if it is a cause itself." }
        since: { type: string, format: date-time, description: Since when it lasts. }

    Seen:
      type: object
      additionalProperties: false
      required: [kind, text, seen_by]
      properties:
        kind: { $ref: "#/components/schemas/Finding/properties/kind" }
        service: { type: string }
        text: { type: string, description: A sentence for people. }
        command: { $ref: "#/components/schemas/Finding/properties/command" }
        then: { $ref: "#/components/schemas/Finding/properties/then" }
        name: { $ref: "#/components/schemas/Finding/properties/name" }
        because: { $ref: "#/components/schemas/Finding/properties/because" }
        since: { $ref: "#/components/schemas/Finding/properties/since" }
        seen_by:
          type: array
          description: The ids of the EDS servers that see it.
          items: { type: string, format: uuid }

    Verdict:
      type: object
      additionalProperties: false
      required: [you, server, version, settled, isolated, problems, notes, servers, services, endpoints, clients, refused_members, overrides, asked_only, requests, unheard]
      properties:
        you: { $ref: "#/components/schemas/Status/properties/you" }
        server: { $ref: "#/components/schemas/Status/properties/server" }
        version: { type: string, description: Of rollcall. }
        settled: { $ref: "#/components/schemas/Status/properties/settled" }
        isolated: { $ref: "#/components/schemas/Status/properties/isolated" }
        problems:
          type: array
          description: Causes first, each followed by what it causes. Without any all is well.
          items: { $ref: "#/components/schemas/Seen" }
        notes:
          type: array
          items: { $ref: "#/components/schemas/Seen" }
        servers: { $ref: "#/components/schemas/Status/properties/servers" }
        services: { $ref: "#/components/schemas/Status/properties/services" }
        endpoints: { $ref: "#/components/schemas/Status/properties/endpoints" }
        clients: { $ref: "#/components/schemas/Status/properties/clients" }
        refused_members: { type: integer }
        overrides: { $ref: "#/components/schemas/Status/properties/overrides" }
        asked_only: { $ref: "#/components/schemas/Status/properties/asked_only" }
        requests:
          type: object
          additionalProperties: false
          required: [per_s]
          description: Of all services, as the clients of all EDS servers report them.
          properties:
            per_s: { type: number, description: That ended each second. }
            failed: { type: number, minimum: 0, maximum: 1, description: The share of them that failed; absent without requests. }
        unheard:
          type: array
          description: EDS servers that did not answer, by the address at which they gossip.
          items:
            type: object
            additionalProperties: false
            required: [id, address]
            properties:
              id: { type: string, format: uuid }
              address: { type: string }

    Overview:
      type: object
      additionalProperties: false
      required: [at, every_s, services]
      properties:
        at: { type: string, format: date-time, description: When the latest point ended. }
        every_s: { type: integer, description: Seconds between two points., example: 10 }
        services:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, served, of, zones, per_s, bar]
            properties:
              name: { type: string }
              served: { type: integer, description: Endpoints that serve. }
              of: { type: integer, description: "Endpoints that it has, and those that died in the last ten minutes and were not replaced." }
              out: { type: integer, description: "Of these, those that are out of service by order: operators took them out, or they leave." }
              zones:
                type: array
                items:
                  type: object
                  additionalProperties: false
                  required: [region, zone, served, of]
                  properties:
                    region: { type: string }
                    zone: { type: string }
                    served: { type: integer }
                    of: { type: integer }
                    out: { type: integer, description: By order. }
                    unproven: { type: integer, description: "Those that serve, though nothing checks them." }
              per_s: { type: number, description: Requests that ended each second of the latest point., example: 16.2 }
              failed: { type: number, minimum: 0, maximum: 1, description: The share of them that failed. Absent without requests. }
              done:
                type: array
                description: Requests that ended in each point, the latest last. Absent if there were none in the last hour.
                items: { type: integer, minimum: 0 }
              failures:
                type: array
                description: Of these requests, those that were answered with 5xx or found no connection.
                items: { type: integer, minimum: 0 }
              bar:
                type: string
                description: >-
                  The last 30 minutes, a letter for 30 s, the latest last: `u` all endpoints served that should, `p` a part of them,
                  `d` none, `o` none by order (operators took them out, or all have left as they should), `-` unknown. The worst
                  moment counts.
                pattern: "^[-uopd]{60}$"
              set:
                type: array
                maxItems: 3
                description: What operators have set, in a few words each.
                items: { type: string }
                example: ["drain 10.0.0.7:8081", split version]

    Status:
      type: object
      additionalProperties: false
      required: [you, server, version, settled, isolated, problems, notes, servers, services, endpoints, clients, refused_members, overrides, asked_only]
      properties:
        you:
          type: object
          additionalProperties: false
          required: [name, role]
          properties:
            name: { type: string, description: "Who asks; empty if no identity is required and `X-Rollcall-Actor` is not set." }
            role: { type: string, enum: [viewer, operator] }
        server:
          type: object
          additionalProperties: false
          required: [id, address]
          properties:
            id: { type: string, format: uuid }
            address: { type: string, description: Of this API. }
        version: { type: string, description: Of rollcall. }
        settled: { type: boolean, description: False while this server may not know the whole fleet. }
        isolated: { type: boolean, description: No endpoint answers this server. }
        problems:
          type: array
          items: { $ref: "#/components/schemas/Finding" }
        notes:
          type: array
          items: { $ref: "#/components/schemas/Finding" }
        servers:
          type: array
          description: The other EDS servers of the pool.
          items:
            type: object
            additionalProperties: false
            required: [id, address, reached, agrees, clock_offset_ms]
            properties:
              id: { type: string, format: uuid }
              address: { type: string, description: Where it gossips. }
              api: { type: string, description: "Where programs reach its API, as ip:port. Absent if they cannot." }
              reached: { type: boolean }
              agrees: { type: boolean, description: Its Envoys receive the same endpoints. }
              clock_offset_ms: { type: integer, description: "Of its clock to this server's, within half a round trip." }
        services:
          type: object
          additionalProperties: false
          required: [known, without_endpoints, guarded]
          properties:
            known: { type: integer }
            without_endpoints: { type: integer, description: Services without a host in service. }
            guarded: { type: integer }
        endpoints:
          type: object
          additionalProperties: false
          required: [served, known, lost]
          properties:
            served: { type: integer }
            known: { type: integer }
            lost: { type: integer, description: "endpoints that went down within the last hour, of services that have others" }
        clients:
          type: object
          additionalProperties: false
          required: [connected, behind, refusing]
          description: xDS clients, each with all of its streams as one.
          properties:
            connected: { type: integer }
            behind: { type: integer, description: Those that have not acknowledged an update for 2 s. }
            refusing: { type: integer }
        refused_members: { type: integer }
        overrides:
          type: object
          additionalProperties: false
          required: [in_force, ending_soon, without_end]
          properties:
            in_force: { type: integer }
            ending_soon: { type: integer, description: Within an hour. }
            without_end: { type: integer }
        asked_only:
          type: array
          description: Services that clients ask for and that never had a member; 1,000 at most.
          items: { type: string }

    Why:
      type: object
      additionalProperties: false
      required: [service, host, served, state, cause, clients, rules]
      properties:
        service: { type: string }
        host: { type: string, example: "10.0.0.7:8081" }
        id: { type: string, format: uuid, description: The member; a manual host without one has none. }
        tags: { $ref: "#/components/schemas/Tags" }
        served: { type: boolean }
        state: { type: string, description: "As in a Host, or refused: its member may have no host." }
        cause: { type: string }
        probe:
          type: object
          additionalProperties: false
          required: [verdict, detail]
          description: What the probes of this server say; absent while it does not probe the host.
          properties:
            verdict: { type: string, enum: [unknown, good, failing, replaced, refused, dead, hanging, silent, contradicted] }
            since: { type: string, format: date-time, description: Of the verdict. }
            at: { type: string, format: date-time, description: Of the last answer. }
            latency_ms: { type: number, description: Of the last probe that was answered. }
            detail: { type: string }
        registered: { $ref: "#/components/schemas/Registered" }
        gossip:
          type: object
          additionalProperties: false
          required: [liveness, since, address]
          properties:
            liveness: { type: string, enum: [alive, left, dead] }
            since: { type: string, format: date-time }
            address: { type: string }
        clients:
          type: object
          additionalProperties: false
          required: [have, of, behind]
          description: How many xDS clients have acknowledged the current state of this host.
          properties:
            have: { type: integer }
            of: { type: integer }
            behind:
              type: array
              description: Node ids of the others, 10 at most.
              items: { type: string }
        holders:
          type: object
          additionalProperties: false
          required: [have, of, nodes]
          description: Which xDS clients have this host in their part. Absent unless the service has an aperture.
          properties:
            have: { type: integer }
            of: { type: integer }
            nodes:
              type: array
              description: Node ids of those that have it, 100 at most.
              items: { type: string }
        load: { $ref: "#/components/schemas/Load" }
        loads:
          type: array
          maxItems: 10
          description: The requests to this host as xDS clients report them, the busiest first. Absent while none reports any.
          items:
            allOf:
              - $ref: "#/components/schemas/Load"
              - type: object
                required: [node]
                properties:
                  node: { type: string }
                  region: { type: string }
                  az: { type: string }
        rules:
          type: array
          description: >-
            What decided, in order. A later rule overrules an earlier one; `near` says which requests of its zone other
            endpoints have.
          items:
            type: object
            additionalProperties: false
            required: [rule, result]
            properties:
              rule: { type: string, enum: [admission, evidence, requests, damping, guard, address, list, split, override, warmup, near] }
              result: { type: string }

    Service:
      type: object
      additionalProperties: false
      required: [mode, served, of, clients, hosts]
      properties:
        served: { type: integer, minimum: 0, description: How many addresses are served. }
        of: { type: integer, minimum: 0, description: How many there are. }
        acked: { $ref: "#/components/schemas/AllAcked" }
        acked_by: { $ref: "#/components/schemas/AckedBy" }
        behind: { $ref: "#/components/schemas/Behind" }
        warnings:
          type: array
          description: >-
            Only in the answer to a write, about the addresses that it lists: those that refuse connections, and with PUT
            those that did not register themselves. 16 are looked at, for 500 ms at most.
          items: { type: string }
        mode:
          type: string
          enum: [auto, merge, pin]
          description: auto serves the self-registered hosts, merge adds the manual ones, pin serves only the manual ones.
        clients: { type: integer, minimum: 0, description: "How many xDS clients ask for the service, of all EDS servers." }
        last:
          type: object
          additionalProperties: false
          required: [host, state, since, cause]
          description: While no host is served, the one that left service last.
          properties:
            host: { type: string, description: An ip:port. }
            id: { type: string, format: uuid }
            state: { $ref: "#/components/schemas/HostState" }
            since: { type: string, format: date-time, description: When it left service. }
            cause: { type: string }
        refused:
          type: object
          additionalProperties: false
          required: [members, reason]
          description: Members that name this service and may have no endpoint; absent if there are none.
          properties:
            members: { type: integer, minimum: 1 }
            reason: { type: string, description: Why one of them is refused. }
        override: { $ref: "#/components/schemas/Override" }
        protocol: { type: string, enum: [h2], description: That its hosts speak; absent for HTTP/1.1. }
        lb_policy: { type: string, description: That an operator set. }
        near: { type: string, enum: [zone, region, "off"], description: That an operator set. }
        settings: { $ref: "#/components/schemas/Override" }
        split: { $ref: "#/components/schemas/SplitState" }
        guard: { $ref: "#/components/schemas/Guard" }
        load: { $ref: "#/components/schemas/ServiceLoad" }
        hosts:
          type: array
          description: Sorted by address.
          items: { $ref: "#/components/schemas/Host" }
        lost:
          type: array
          description: Hosts that went down without an order and are no longer listed, while nothing has taken their place; for an hour at most.
          items: { $ref: "#/components/schemas/Host" }

    Host:
      type: object
      additionalProperties: false
      required: [ip_address, port, tags, source, state, served, since, cause, acked]
      properties:
        ip_address: { $ref: "#/components/schemas/IPAddress" }
        port: { $ref: "#/components/schemas/Port" }
        tags: { $ref: "#/components/schemas/Tags" }
        probe: { $ref: "#/components/schemas/Probe" }
        id:
          type: string
          format: uuid
          description: The member that registered itself; a manual host has none.
        source:
          type: string
          enum: [gossip, manual]
        state: { $ref: "#/components/schemas/HostState" }
        served:
          type: boolean
          description: Whether the host is in the assignments for Envoy.
        registered: { $ref: "#/components/schemas/Registered" }
        held:
          type: boolean
          description: Served only because a guard keeps it in service, because its process answers although connections fail, or because the server is isolated.
        until:
          type: string
          format: date-time
          description: When a damped host is served again if it stays healthy, or when a lying one that is out of service is tried again.
        since:
          type: string
          format: date-time
          description: When its state began.
        started:
          type: string
          format: date-time
          description: When the member's process started, by its own clock; a manual host has none.
        cause:
          type: string
          description: >-
            In a sentence, what the state rests on, and which override, guard or other process decides whether the host is
            served.
          example: "drained by ann until 2026-01-02 15:04:05 UTC: disk errors"
        acked:
          type: object
          additionalProperties: false
          required: [have, of]
          description: >-
            How many of the service's xDS clients, of all EDS servers, have acknowledged that this host is in their assignment, with the weight
            and the tags that it has now, or that it is not.
          properties:
            have: { type: integer, minimum: 0 }
            of: { type: integer, minimum: 0 }
        load: { $ref: "#/components/schemas/Load" }
        override: { $ref: "#/components/schemas/Override" }

    Load:
      type: object
      required: [requests_per_second, failed_per_second, in_flight]
      description: |-
        What the xDS clients of this server report each second, over the last 5 to 10 s. Absent while none reports.
      properties:
        requests_per_second: { type: number, minimum: 0, description: Requests that ended. }
        failed_per_second: { type: number, minimum: 0, description: "Of them, those that were answered with 5xx or found no connection." }
        in_flight: { type: integer, minimum: 0 }

    ServiceLoad:
      description: The requests to all hosts of a service.
      allOf:
        - $ref: "#/components/schemas/Load"
        - type: object
          required: [clients]
          properties:
            clients: { type: integer, minimum: 1, description: How many xDS clients report. }
            localities:
              type: array
              description: Requests of gRPC clients, which count by locality and not by host.
              items:
                allOf:
                  - $ref: "#/components/schemas/Load"
                  - type: object
                    properties:
                      region: { type: string }
                      az: { type: string }

    HostState:
      type: string
      enum: [healthy, unhealthy, draining, left, dead, refusing, hanging, silent, damped, lying, contradicted, unprobed]
      description: |
        unhealthy: reported by the host itself or its answers. draining: about to leave. left: it has left. unprobed: a manual
        host that nothing checks. dead: its ports refuse connections.
        refusing: its port refuses connections, its process may still run. hanging: only gossip answers. silent: nothing
        answers. damped: healthy again, but changed too often and must stay healthy for a while. lying: its
        health check passes, and all requests of Envoys to it fail. contradicted: connections are
        refused, or all hosts of the service are silent, while the process answers; it is kept in service.

    HostPatch:
      type: object
      additionalProperties: false
      properties:
        state:
          type: string
          nullable: true
          enum: [drain, exclude, force, null]
          description: |
            drain: no new requests, those in flight finish. exclude: never served. force: always served, even if gossip,
            probes or damping are against it.
        load_balancing_weight: { type: integer, minimum: 1, maximum: 65535, nullable: true }
        tags:
          type: object
          nullable: true
          description: The tags to change, by the names in a host's tags; null removes one. `canary` is true or false.
          additionalProperties: { nullable: true }
        expires_in:
          nullable: true
          allOf: [{ $ref: "#/components/schemas/Duration" }]
        reason:
          nullable: true
          allOf: [{ $ref: "#/components/schemas/Reason" }]

    SettingsPatch:
      type: object
      additionalProperties: false
      properties:
        protocol:
          type: string
          nullable: true
          enum: [http1, h2, null]
          description: That the hosts speak, whatever their members say. h2 is HTTP/2 without TLS.
        lb_policy:
          type: string
          nullable: true
          enum: [round_robin, least_request, random, ring_hash, maglev, null]
          description: How a host is chosen for a request.
        near:
          type: string
          nullable: true
          enum: [zone, region, "off", null]
          description: Which hosts clients prefer that say where they run, in place of --near.
        warmup:
          type: string
          nullable: true
          description: In how long a new host comes to its weight, from a tenth on; 1s to 1h.
          example: 60s
        aperture:
          nullable: true
          anyOf: [{ type: string }, { type: integer }]
          description: How many hosts each xDS client has, 3 or more, or `off` for all; in place of --aperture.
          example: "1000"
        expires_in:
          nullable: true
          allOf: [{ $ref: "#/components/schemas/Duration" }]
        reason:
          nullable: true
          allOf: [{ $ref: "#/components/schemas/Reason" }]

    Selector:
      type: object
      description: >-
        Conditions that hosts of all services have to meet, all of them: `zone`, `region`, `ip`, and tags as `tag.NAME`.
      minProperties: 1
      additionalProperties: { type: string, minLength: 1 }

    Selected:
      type: object
      additionalProperties: false
      required: [selector, served, of]
      properties:
        selector: { $ref: "#/components/schemas/Selector" }
        override: { $ref: "#/components/schemas/Override" }
        served: { type: integer, minimum: 0, description: How many of the selected addresses are served. }
        of: { type: integer, minimum: 0, description: How many are selected. }
        acked: { $ref: "#/components/schemas/AllAcked" }
        behind: { $ref: "#/components/schemas/Behind" }

    SelectionPreview:
      type: object
      description: What a write about hosts of all services would change, by what this server knows.
      additionalProperties: false
      required: [dry_run, selector, of, changes]
      properties:
        dry_run: { type: boolean, enum: [true] }
        selector: { $ref: "#/components/schemas/Selector" }
        of: { type: integer, minimum: 0, description: How many are selected. }
        changes:
          type: array
          description: Of each service that changes, sorted by name.
          items: { $ref: "#/components/schemas/Preview" }
        replaces: *replaces

    Split:
      type: object
      description: >-
        Groups of hosts by the value of one tag, with their shares of the requests in percent, which add up to 100. Hosts in
        no group get no requests.
      additionalProperties: false
      required: [tag, shares]
      properties:
        tag: { type: string, description: "`az`, `region`, `canary` or another tag.", example: version }
        shares:
          type: object
          description: By the value of the tag.
          additionalProperties: &percent { type: number, minimum: 0, maximum: 100 }
        rest: { type: number, minimum: 0, maximum: 100, description: The share of all other hosts. }
        overflow:
          type: boolean
          description: >-
            Whether the share of a group without a host in service goes to the others. Else clients answer these requests with
            an error.
        ramp:
          type: array
          description: >-
            Steps by which the one group in `shares` comes to its share, which is that of the last step. `rest` has what
            remains.
          items:
            type: object
            additionalProperties: false
            required: [share]
            properties:
              share: *percent
              for: { type: string, description: How long the step lasts; absent for the last one., example: 10m }
        abort_on:
          type: array
          description: >-
            For which the ramp is taken back to 0 %: the guard keeps hosts of the service, a host of the group is dead or
            failing, a client refuses an update of the service, more requests to the group fail than `max_errors`, and twice as many
            as to the rest.
          items: { type: string, enum: [guard, endpoint, nack, errors] }
        max_errors:
          type: number
          minimum: 0
          maximum: 100
          default: 5
          description: Percent of the group's requests that may fail; it counts from 50 requests and 5 failures on.

    Ramp:
      type: object
      description: How far this server has taken a ramp.
      additionalProperties: false
      required: [state, step, of]
      properties:
        state: { type: string, enum: [running, paused, back, done], description: "back: all requests were taken from the group, for good." }
        step: { type: integer, minimum: 0, description: From 1 on; 0 once it was taken back. }
        of: { type: integer, description: Steps. }
        next: { type: string, format: date-time, description: "When the next one is due, while it is running." }
        actor: { type: string, description: "Who has paused it, continued it or taken it back; an EDS server is `rollcall`." }
        reason: { type: string }

    SplitState:
      type: object
      description: How the requests of the service are shared among groups of its hosts; absent without a split.
      additionalProperties: false
      required: [groups]
      properties:
        override: { $ref: "#/components/schemas/Override" }
        ramp: { $ref: "#/components/schemas/Ramp" }
        dropped: { type: number, description: "Percent of the requests that fail, since a group has no host in service." }
        groups:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, share, reached, served]
            properties:
              name: { type: string, example: version=2 }
              share: *percent
              reached: { type: number, description: "Percent of the requests that it gets, by its weights." }
              served: { type: integer, minimum: 0, description: Hosts in service. }

    Shares:
      type: object
      description: The weight of each service. Its share of the requests is its weight out of the sum.
      additionalProperties: { type: integer, minimum: 1, maximum: 65535 }

    Route:
      type: object
      description: A host, or a part of its paths, with the service that answers, or several that share the requests.
      additionalProperties: false
      required: [host, prefix, source, clients]
      properties:
        host: { type: string }
        prefix: { type: string, description: "Whole segments of the path; / for all." }
        service: { type: string }
        services: { $ref: "#/components/schemas/Shares" }
        source:
          type: string
          enum: [operator, signed, policy, member, name]
          description: >-
            By whose claim: an operator set it, the service's members signed it, --route-policy allows it, a member claimed it,
            or the host is the service's own name.
        since: { type: string, format: date-time }
        override: { $ref: "#/components/schemas/Override" }
        clients:
          type: object
          description: "Of the xDS clients that follow routes, of all EDS servers, how many have acknowledged this one as it is."
          additionalProperties: false
          required: [have, of]
          properties:
            have: { type: integer, minimum: 0 }
            of: { type: integer, minimum: 0 }
        acked: { $ref: "#/components/schemas/AllAcked" }
        acked_by: { $ref: "#/components/schemas/AckedBy" }
        behind: { $ref: "#/components/schemas/Behind" }

    RoutePreview:
      type: object
      description: What a write about a route would change, by what this server knows.
      additionalProperties: false
      required: [dry_run, route, services]
      properties:
        dry_run: { type: boolean, enum: [true] }
        route: { type: string, description: "HOST[/PREFIX]" }
        services:
          type: object
          additionalProperties: false
          required: [before, after]
          properties:
            before: { $ref: "#/components/schemas/Shares" }
            after: { $ref: "#/components/schemas/Shares" }
        replaces: *replaces

    Override:
      type: object
      description: >-
        An override for a host, hosts of all services, the settings or the split of a service, or a route, or with `mode` a
        manual list of hosts.
      additionalProperties: false
      required: [id, service, since]
      properties:
        id: { type: string, description: The same on every EDS server. }
        service: { type: string, description: Empty for a route and hosts of all services. }
        host: { type: string, description: "A uuid or ip:port, or `settings`; absent for a list, a route and hosts of all services." }
        selector: { $ref: "#/components/schemas/Selector" }
        mode:
          type: string
          enum: [merge, pin]
        hosts:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [ip_address, port, tags]
            properties:
              ip_address: { $ref: "#/components/schemas/IPAddress" }
              port: { $ref: "#/components/schemas/Port" }
              tags: { $ref: "#/components/schemas/Tags" }
              probe: { $ref: "#/components/schemas/Probe" }
        state:
          type: string
          enum: [drain, exclude, force]
        load_balancing_weight: { type: integer, minimum: 1, maximum: 65535 }
        tags:
          type: object
          additionalProperties: true
        protocol: { type: string, enum: [http1, h2] }
        lb_policy: { type: string }
        near: { type: string, enum: [zone, region, "off"] }
        warmup: { type: string, example: 1m0s }
        aperture: { type: string, example: "1000" }
        route: { type: string, description: "HOST[/PREFIX]" }
        services: { $ref: "#/components/schemas/Shares" }
        split: { $ref: "#/components/schemas/Split" }
        owner: { type: string, description: Who has declared it. Another actor may have changed it since. }
        actor: { type: string, description: By whom. }
        reason: { type: string, description: Why. }
        since: { type: string, format: date-time }
        until: { type: string, format: date-time, description: When it ends. }

    DeclaredState:
      type: object
      description: >-
        Overrides as they are in a file. A field has the name and the values that it has in the request for one override.
      additionalProperties: false
      properties:
        services:
          type: object
          additionalProperties: { $ref: "#/components/schemas/DeclaredService" }
        routes:
          type: object
          description: "By HOST[/PREFIX]: a service, or an object with `service` or `services`."
          additionalProperties: {}
        hosts:
          type: array
          description: Overrides for hosts of all services.
          items: { $ref: "#/components/schemas/DeclaredHost" }
    DeclaredService:
      type: object
      nullable: true
      additionalProperties: false
      properties:
        protocol: { type: string, enum: [http1, h2] }
        lb_policy: { type: string }
        near: { type: string, enum: [zone, region, "off"] }
        warmup: { type: string, example: 60s }
        aperture: { anyOf: [{ type: string }, { type: integer }], example: "1000" }
        reason: { type: string, description: Of these settings. }
        until: { type: string, format: date-time, description: When it ends. One that is over is left out. }
        split:
          type: object
          description: As in `PUT /edsservice/{service}/split`, with `reason` and `until`.
        pin: { $ref: "#/components/schemas/DeclaredList" }
        merge: { $ref: "#/components/schemas/DeclaredList" }
        hosts:
          type: object
          description: By ip:port.
          additionalProperties: { $ref: "#/components/schemas/DeclaredHost" }
    DeclaredHost:
      type: object
      additionalProperties: false
      properties:
        selector: { $ref: "#/components/schemas/Selector" }
        state: { type: string, enum: [drain, exclude, force] }
        load_balancing_weight: { type: integer, minimum: 1, maximum: 65535 }
        tags: { type: object, additionalProperties: true }
        reason: { type: string }
        until: { type: string, format: date-time, description: When it ends. One that is over is left out. }
    DeclaredList:
      type: object
      additionalProperties: false
      required: [hosts]
      properties:
        hosts:
          type: array
          description: Each as ip:port, or as in `PUT /edsservice/{service}`.
          items: {}
        reason: { type: string }
        until: { type: string, format: date-time, description: When it ends. One that is over is left out. }
    DeclaredPlan:
      type: object
      additionalProperties: false
      required: [owner, steps, same, owned]
      properties:
        owner: { type: string }
        steps:
          type: array
          items: { $ref: "#/components/schemas/DeclaredStep" }
        conflicts:
          type: array
          description: What other actors have set otherwise.
          items: { $ref: "#/components/schemas/DeclaredStep" }
        same: { type: integer, minimum: 0, description: Overrides that are as declared. }
        owned: { type: integer, minimum: 0, description: Overrides that the owner had before. }
        expired: { type: integer, minimum: 0, description: Overrides that are left out since their end has passed. }
        warnings: { type: array, items: { type: string } }
    DeclaredStep:
      type: object
      additionalProperties: false
      required: [action]
      properties:
        action:
          type: string
          enum: [create, change, revoke, take]
          description: "take: the override stays as it is, and the owner has it."
        before: { $ref: "#/components/schemas/Override" }
        after: { $ref: "#/components/schemas/Override" }
    Applied:
      type: object
      additionalProperties: false
      required: [plan]
      properties:
        plan: { $ref: "#/components/schemas/DeclaredPlan" }
        acked: { $ref: "#/components/schemas/AllAcked" }
        acked_by: { $ref: "#/components/schemas/AckedBy" }
        behind: { $ref: "#/components/schemas/Behind" }
    AppliedPreview:
      type: object
      additionalProperties: false
      required: [dry_run, plan, changes]
      properties:
        dry_run: { type: boolean, enum: [true] }
        plan: { $ref: "#/components/schemas/DeclaredPlan" }
        changes:
          type: array
          description: Of each service that changes, sorted by name.
          items: { $ref: "#/components/schemas/Preview" }

    Entry:
      type: object
      additionalProperties: false
      required: [id, at, action, override]
      properties:
        id: { type: string }
        at: { type: string, format: date-time }
        action:
          type: string
          enum: [created, changed, revoked, expired, overtaken, confirmed, registration ended, key added, key used, key removed, machine invited, machine revoked, ramp paused, ramp continued, ramp taken back]
          description: >-
            overtaken: received from another EDS server when a later override existed already. confirmed: an operator ended a
            guard. The others are changes of gossip keys. For guards and keys, override has only the actor, and a guard's service.
        key: { type: string, description: "The fingerprint of the key that was added, used or removed." }
        override: { $ref: "#/components/schemas/Override" }
        before: { $ref: "#/components/schemas/Override" }

    StateChange:
      type: object
      additionalProperties: false
      required: [at, kind, state, served, cause]
      properties:
        at: { type: string, format: date-time }
        service: { type: string, description: Absent in a guard entry about all endpoints. }
        host: { type: string, description: "ip:port; of an endpoint only.", example: "127.0.0.1:8081" }
        id: { type: string, format: uuid, description: The process at that address. Absent if an operator listed the endpoint. }
        kind: { type: string, enum: [endpoint, service, guard] }
        state:
          type: string
          description: >-
            After the change. An endpoint has a HostState, or is unknown once gossip has forgotten it. A service is up
            while an endpoint of it is served, else down. A guard is active or released.
        served: { type: boolean, description: Whether the endpoint is served after the change; otherwise whether any is. }
        cause: { type: string, example: its ports refuse connections }
        exposure:
          type: object
          description: >-
            For how long xDS clients could still use an endpoint that was removed: until they acknowledged the removal.
          additionalProperties: false
          required: [clients, median_ms]
          properties:
            clients: { type: integer, minimum: 1 }
            median_ms: { type: integer, minimum: 0 }
            worst:
              type: array
              maxItems: 3
              description: The slowest, slowest first.
              items:
                type: object
                additionalProperties: false
                required: [node, ms]
                properties:
                  node: { type: string }
                  ms: { type: integer, minimum: 0 }

    Timeline:
      type: object
      additionalProperties: false
      required: [since, outages, marks]
      properties:
        since: { type: string, format: date-time }
        outages:
          type: array
          description: The latest first.
          items:
            type: object
            additionalProperties: false
            required: [service, begin, cause, failed]
            properties:
              service: { type: string }
              begin: { type: string, format: date-time }
              end: { type: string, format: date-time, description: Absent while it lasts. }
              cause: { type: string, example: "10.0.0.7:8081: its ports refuse connections" }
              failed: { type: integer, minimum: 0, description: Requests. }
              estimated:
                type: integer
                minimum: 0
                description: >-
                  How many of them are an estimate, by the requests of the minute before: Envoys report none for which a service
                  has no endpoint.
        marks:
          type: array
          maxItems: 300
          description: Changes by operators, the latest first.
          items:
            type: object
            additionalProperties: false
            required: [at, text]
            properties:
              at: { type: string, format: date-time }
              service: { type: string, description: Absent if it is about several. }
              text: { type: string, example: drain 10.0.0.7:8081 }
              actor: { type: string }
              reason: { type: string }

    Duration:
      type: string
      description: Hours, minutes and seconds as in 1h30m; it may begin with days as in 7d. At most 366d.

    Reason:
      type: string
      description: One line. White space in a request becomes a space.
      maxLength: 1000

    Guard:
      type: object
      additionalProperties: false
      required: [since, held]
      properties:
        since: { type: string, format: date-time }
        until: { type: string, format: date-time, description: When it ends at the latest. }
        held: { type: integer, minimum: 0, description: How many hosts are served although they are silent or contradicted. }
        contradicted:
          type: integer
          minimum: 0
          description: How many of these have a process that answers although connections fail. Absent for 0.

    Tags:
      type: object
      description: |
        The location of the host and how to use it. Any other name is a further tag, whose value is a
        string; canary and the further tags become `envoy.lb` metadata for subset load balancing.
      properties:
        az:
          type: string
          description: Envoy's locality.zone.
          example: us-central1-a
        region:
          type: string
          description: Envoy's locality.region.
        canary:
          type: boolean
          default: false
        load_balancing_weight:
          type: integer
          minimum: 1
          maximum: 65535
          default: 1
          example: 50
      additionalProperties: { type: string }

    Probe:
      type: boolean
      default: false
      description: |
        Whether the server probes this manual host with `GET /healthz` on its port, and removes it while it is dead or
        unhealthy. Without it the host is always served. Members configure their own probes.

    IPAddress:
      type: string
      description: IPv4 or IPv6 that clients can reach; host names are not resolved.
      example: 127.0.0.1

    Port:
      type: integer
      minimum: 1
      maximum: 65535
      example: 18080

    State:
      type: string
      enum: [healthy, unhealthy, draining]

    Member:
      type: object
      additionalProperties: false
      required: [id, liveness, since, gossip]
      properties:
        id: { type: string, format: uuid }
        role:
          type: string
          enum: [upstream, eds]
        liveness:
          type: string
          enum: [alive, left, dead]
          description: The state in gossip. A member that is left announced that it leaves, a dead one did not.
        since:
          type: string
          format: date-time
          description: When the liveness or the metadata last changed, as seen by this server.
        started:
          type: string
          format: date-time
          description: By the member's own clock.
        gossip: { type: string, description: Where it gossips, example: "127.0.0.1:7946" }
        registered: { $ref: "#/components/schemas/Registered" }
        quarantine: { type: string, description: Why its metadata was refused. }
        service: { type: string }
        ip_address: { $ref: "#/components/schemas/IPAddress" }
        port: { $ref: "#/components/schemas/Port" }
        state: { $ref: "#/components/schemas/State" }
        tags: { $ref: "#/components/schemas/Tags" }

    Transport:
      type: string
      enum: [eds, delta-eds, ads, delta-ads, cds, delta-cds, lds, delta-lds, rds, delta-rds, rest, rest-v2, consul]

    Client:
      type: object
      additionalProperties: false
      required: [node, transport, streams, peer, connected, seen, services]
      properties:
        node: { type: string, description: Envoy's node id; empty if it sent none. }
        region: { type: string, description: Where it says that it runs. }
        zone: { type: string }
        transport: { $ref: "#/components/schemas/Transport" }
        streams: { type: integer, minimum: 1, description: "Open gRPC streams: without ADS an Envoy has one for each cluster." }
        peer: { type: string, example: "127.0.0.1:41234" }
        connected: { type: string, format: date-time }
        seen: { type: string, format: date-time, description: "When it last sent a request, or its long poll was answered." }
        services:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [name, sent_version, acked_version]
            properties:
              name: { type: string }
              sent_version: { type: string, description: The last version sent; empty for none. }
              acked_version: { type: string, description: The last version acknowledged; empty for none. }
              behind_since:
                type: string
                format: date-time
                description: Since when an acknowledgement is missing; absent if none is.
              denied:
                type: string
                description: Why the client has no endpoints of the service, whatever there are; absent if it may have them.
        resources:
          type: array
          description: Its clusters, listeners and routes; absent if it has asked for none.
          items:
            type: object
            additionalProperties: false
            required: [type, sent_version, acked_version]
            properties:
              type: { type: string, enum: [clusters, listeners, routes] }
              sent_version: { type: string, description: The last version sent; empty for none. }
              acked_version: { type: string, description: The last version acknowledged; empty for none. }
              refused:
                type: array
                items: { type: string }
                description: "Names of what it rejects as it is now: it has the older content of these, or none. \"*\" stands for a whole response."
              reason: { type: string, description: "Why, in its own words." }
              behind_since:
                type: string
                format: date-time
                description: Since when an acknowledgement is missing; absent if none is.
        certificate_expired:
          type: string
          format: date-time
          description: When its client certificate expired; absent while it is valid, and without one. The stream is kept.
        last_nack:
          type: object
          additionalProperties: false
          required: [version, detail, at]
          properties:
            version: { type: string }
            detail: { type: string, description: Envoy's reason. }
            at: { type: string, format: date-time }

    Problem:
      type: object
      description: RFC 9457; a missing type means about:blank.
      additionalProperties: false
      required: [title, status, detail]
      properties:
        type: { type: string, example: "about:blank" }
        title: { type: string, example: Bad Request }
        status: { type: integer, example: 400 }
        detail: { type: string, example: "hosts[1].port is 0, give 1 to 65535" }
        errors:
          type: array
          description: All mistakes in a body that may have several, in its order. Reading ends after 1000, which the last entry says.
          items:
            type: object
            additionalProperties: false
            required: [pointer, detail]
            properties:
              pointer: { type: string, description: To the value (RFC 6901)., example: /services/payments/near }
              detail: { type: string }
