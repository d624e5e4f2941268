# Prometheus alert rules for a rollcall fleet. docs/alerts.md says what each alert means and what to do.
# Generated. Do not edit in the repository: run go test ./eds/internal/finding -update
groups:
  - name: rollcall
    interval: 10s
    rules:
      - alert: RollcallNoServer
        expr: |-
          absent(rollcall_build_info)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No EDS server answers Prometheus'
          runbook: docs/alerts.md#rollcallnoserver
      - alert: RollcallOverrideWithoutEnd
        expr: |-
          rollcall_overrides_without_end_seconds > 7 * 86400
        for: 0s
        labels: {severity: info}
        annotations:
          summary: 'An override without an end has been in force at {{ $labels.instance }} for a week'
          runbook: docs/alerts.md#rollcalloverridewithoutend
      - alert: RollcallOverrideOvertaken
        expr: |-
          increase(rollcall_overrides_overtaken_total[1h]) > 0
          or rollcall_overrides_overtaken_total > 0 unless rollcall_overrides_overtaken_total offset 1h
        for: 0s
        labels: {severity: warning}
        annotations:
          summary: 'An override made at another EDS server had no effect at {{ $labels.instance }}, which has a later one'
          runbook: docs/alerts.md#rollcalloverrideovertaken
      - alert: RollcallFewDescriptors
        expr: |-
          process_open_fds / process_max_fds > 0.8 and on (job, instance) rollcall_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has opened 80 % of its file descriptors'
          runbook: docs/alerts.md#rollcallfewdescriptors
      - alert: RollcallPanic
        expr: |-
          increase(rollcall_panics_total[10m]) > 0
          or rollcall_panics_total > 0 unless rollcall_panics_total offset 10m
        for: 0s
        labels: {severity: critical}
        annotations:
          summary: 'A panic in {{ $labels.where }} at {{ $labels.instance }}'
          runbook: docs/alerts.md#rollcallpanic

      # Each rule below is one kind of problem in rollcall status. The longer ones take their labels from an older
      # metric, and rely on that metric for EDS servers that do not export rollcall_problems.
      - alert: RollcallInternalServiceExposed
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="exposed"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallinternalserviceexposed
      - alert: RollcallLoginBypassed
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="unprotected"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallloginbypassed
      - alert: RollcallServerTooOld
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="too_old"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallservertooold
      - alert: RollcallSecondFleet
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="refounded"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallsecondfleet
      - alert: RollcallDataLost
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="wiped"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcalldatalost
      - alert: RollcallServerIsolated
        expr: |-
          rollcall_isolated == 1 and on (job, instance) rollcall_problems{kind="isolated"}
          or rollcall_isolated == 1 unless on (job, instance) rollcall_problems{kind="none"}
          or max by (job, service, subject) (rollcall_problems{kind="isolated"}) unless on (job) rollcall_isolated == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ if $labels.instance }}{{ $labels.instance }} hears no endpoint at all{{ else }}rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}{{ end }}'
          runbook: docs/alerts.md#rollcallserverisolated
      - alert: RollcallEnvoyFailing
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="envoy"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallenvoyfailing
      - alert: RollcallCallsDown
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="calls_down"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallcallsdown
      - alert: RollcallMachineUnconfirmed
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="unconfirmed"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallmachineunconfirmed
      - alert: RollcallDrainedMachineRenamed
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="drain_missed"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcalldrainedmachinerenamed
      - alert: RollcallZoneDown
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="zone"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallzonedown
      - alert: RollcallMachineDown
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="machine"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallmachinedown
      - alert: RollcallCrashLoop
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="crash_loop"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallcrashloop
      - alert: RollcallVersionDown
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="version"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallversiondown
      - alert: RollcallPinnedEndpointsDown
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="pin"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallpinnedendpointsdown
      - alert: RollcallDrainLeavesNone
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="drain"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcalldrainleavesnone
      - alert: RollcallRampTakenBack
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="ramp"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallramptakenback
      - alert: RollcallShareNotMet
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="split"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallsharenotmet
      - alert: RollcallRegistrationRejected
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="rejected"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallregistrationrejected
      - alert: RollcallServiceReplaced
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="replaced"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallservicereplaced
      - alert: RollcallServiceHasNoEndpoint
        expr: |-
          max by (service) (rollcall_problems{kind="empty"})
          or sum by (service) (rollcall_endpoints{served="true"} unless on (job, instance) rollcall_problems{kind="none"}) == 0
          and sum by (service) (rollcall_xds_clients_asking) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No endpoint of {{ $labels.service }} is served'
          runbook: docs/alerts.md#rollcallservicehasnoendpoint
      - alert: RollcallLoginDown
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="login_down"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcalllogindown
      - alert: RollcallSiteDown
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="site_down"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallsitedown
      - alert: RollcallAddressDown
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="address_down"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcalladdressdown
      - alert: RollcallGuardActive
        expr: |-
          sum by (instance, service) (
            rollcall_guard_held > 0 and on (job, service, instance) rollcall_problems{kind="guard"}
            or rollcall_guard_held > 0 unless on (job, instance) rollcall_problems{kind="none"}
          )
          or max by (job, service, subject) (rollcall_problems{kind="guard"}) unless on (job, service) rollcall_guard_held > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ if $labels.instance }}Silent endpoints of {{ $labels.service }} are kept in service{{ else }}rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}{{ end }}'
          runbook: docs/alerts.md#rollcallguardactive
      - alert: RollcallServiceLostEndpoints
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="part"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallservicelostendpoints
      - alert: RollcallRequestsFail
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="failing"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallrequestsfail
      - alert: RollcallRequestsUnanswered
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="unanswered"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallrequestsunanswered
      - alert: RollcallMembersRefused
        expr: |-
          sum by (instance, cause) (
            rollcall_members_refused > 0 and on (job, instance) rollcall_problems{kind="refused"}
            or rollcall_members_refused > 0 unless on (job, instance) rollcall_problems{kind="none"}
          )
          or max by (job, service, subject) (rollcall_problems{kind="refused"}) unless on (job) rollcall_members_refused > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ if $labels.instance }}Members may have no endpoint: {{ $labels.cause }}{{ else }}rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}{{ end }}'
          runbook: docs/alerts.md#rollcallmembersrefused
      - alert: RollcallSecondCopy
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="copies"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallsecondcopy
      - alert: RollcallNoCallAddress
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="no_address"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallnocalladdress
      - alert: RollcallServiceNameShared
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="mixed"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallservicenameshared
      - alert: RollcallRouteConflict
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="conflict"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallrouteconflict
      - alert: RollcallNameTaken
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="name_taken"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallnametaken
      - alert: RollcallEndpointFailsRequests
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="lying"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallendpointfailsrequests
      - alert: RollcallEndpointStalled
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="stalled"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallendpointstalled
      - alert: RollcallZoneCutOff
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="partition"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallzonecutoff
      - alert: RollcallAgentDown
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="no_agent"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallagentdown
      - alert: RollcallAgentLostEngine
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="no_engine"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallagentlostengine
      - alert: RollcallMachineCloned
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="cloned"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallmachinecloned
      - alert: RollcallEnvoyCutOff
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="cut_off"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallenvoycutoff
      - alert: RollcallEnvoyRefuses
        expr: |-
          rollcall_xds_clients_nacking > 0 and on (job, instance) rollcall_problems{kind="refusing"}
          or rollcall_xds_clients_nacking > 0 unless on (job, instance) rollcall_problems{kind="none"}
          or max by (job, service, subject) (rollcall_problems{kind="refusing"}) unless on (job) rollcall_xds_clients_nacking > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ if $labels.instance }}Envoys refuse what {{ $labels.instance }} sends{{ else }}rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}{{ end }}'
          runbook: docs/alerts.md#rollcallenvoyrefuses
      - alert: RollcallEnvoyBehind
        expr: |-
          sum by (instance, service) (
            rollcall_xds_clients_behind > 0 and on (job, instance) rollcall_problems{kind="behind"}
            or rollcall_xds_clients_behind > 0 unless on (job, instance) rollcall_problems{kind="none"}
          )
          or max by (job, service, subject) (rollcall_problems{kind="behind"}) unless on (job) rollcall_xds_clients_behind > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ if $labels.instance }}Envoys have not acknowledged the endpoints of {{ $labels.service }}{{ else }}rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}{{ end }}'
          runbook: docs/alerts.md#rollcallenvoybehind
      - alert: RollcallEnvoyDenied
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="denied"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallenvoydenied
      - alert: RollcallEnvoyCertificate
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="https"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallenvoycertificate
      - alert: RollcallSiteCertificate
        expr: |-
          max by (host) (label_replace(rollcall_problems{kind="site_certificate"}, "host", "$1", "subject", "(.*)"))
          or max by (host) (rollcall_site_certificate_remaining_ratio unless on (job, instance) rollcall_problems{kind="none"}) < 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.host }} is missing or has not been renewed'
          runbook: docs/alerts.md#rollcallsitecertificate
      - alert: RollcallCertificateExpired
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="expired"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallcertificateexpired
      - alert: RollcallServerSilent
        expr: |-
          rollcall_eds_servers{state="silent"} > 0 and on (job, instance) rollcall_problems{kind="silent"}
          or rollcall_eds_servers{state="silent"} > 0 unless on (job, instance) rollcall_problems{kind="none"}
          or max by (job, service, subject) (rollcall_problems{kind="silent"}) unless on (job) rollcall_eds_servers{state="silent"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ if $labels.instance }}{{ $labels.instance }} does not hear another EDS server{{ else }}rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}{{ end }}'
          runbook: docs/alerts.md#rollcallserversilent
      - alert: RollcallServerAway
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="server_away"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallserveraway
      - alert: RollcallServerNotSettled
        expr: |-
          rollcall_settled == 0 and on (job, instance) rollcall_problems{kind="unsettled"}
          or rollcall_settled == 0 unless on (job, instance) rollcall_problems{kind="none"}
          or max by (job, service, subject) (rollcall_problems{kind="unsettled"}) unless on (job) rollcall_settled == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ if $labels.instance }}{{ $labels.instance }} answers no Envoy yet{{ else }}rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}{{ end }}'
          runbook: docs/alerts.md#rollcallservernotsettled
      - alert: RollcallServersDisagree
        expr: |-
          rollcall_eds_servers{state="disagrees"} > 0 and on (job, instance) rollcall_problems{kind="disagrees"}
          or rollcall_eds_servers{state="disagrees"} > 0 unless on (job, instance) rollcall_problems{kind="none"}
          or max by (job, service, subject) (rollcall_problems{kind="disagrees"}) unless on (job) rollcall_eds_servers{state="disagrees"} > 0
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: '{{ if $labels.instance }}The Envoys of {{ $labels.instance }} receive other endpoints than those of other EDS servers{{ else }}rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}{{ end }}'
          runbook: docs/alerts.md#rollcallserversdisagree
      - alert: RollcallServerFlagsDiffer
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="flags"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallserverflagsdiffer
      - alert: RollcallRevocationsLost
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="revocations_lost"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallrevocationslost
      - alert: RollcallKeyRotationHeld
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="rotation_held"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallkeyrotationheld
      - alert: RollcallMachineCertificateExpiring
        expr: |-
          max by (job) (rollcall_problems{kind="machine_expiring"})
          or max by (job) (rollcall_machine_certificates_expiring unless on (job, instance) rollcall_problems{kind="none"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A machine that is in use is not renewing its certificate'
          runbook: docs/alerts.md#rollcallmachinecertificateexpiring
      - alert: RollcallServerRestored
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="restored"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallserverrestored
      - alert: RollcallDiskFails
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="disk"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcalldiskfails
      - alert: RollcallChecksSkipped
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="descriptors"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallchecksskipped
      - alert: RollcallFileNotFollowed
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="file"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallfilenotfollowed
      - alert: RollcallClockOffset
        expr: |-
          rollcall_clock_offset_seconds > 0.5 and on (job, instance) rollcall_problems{kind="clock"}
          or rollcall_clock_offset_seconds > 0.5 unless on (job, instance) rollcall_problems{kind="none"}
          or max by (job, service, subject) (rollcall_problems{kind="clock"}) unless on (job) rollcall_clock_offset_seconds > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ if $labels.instance }}The clock of {{ $labels.instance }} differs from that of another EDS server{{ else }}rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}{{ end }}'
          runbook: docs/alerts.md#rollcallclockoffset
      - alert: RollcallCertificateExpiring
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="expiring"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallcertificateexpiring
      - alert: RollcallNotificationsFail
        expr: |-
          max by (job, service, subject) (rollcall_problems{kind="unsent"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'rollcall status reports a problem{{ with $labels.service }} of {{ . }}{{ end }}{{ with $labels.subject }} with {{ . }}{{ end }}'
          runbook: docs/alerts.md#rollcallnotificationsfail
