# Alerts of a rollcall fleet: docs/alerts.md says what each means and what to type.
groups:
  - name: rollcall
    rules:
      - alert: RollcallServiceHasNoEndpoint
        expr: 'sum by (service) (rollcall_endpoints{served="true"}) == 0 and sum by (service) (rollcall_xds_clients_asking) > 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No endpoint of {{ $labels.service }} is served'
          runbook: docs/alerts.md#rollcallservicehasnoendpoint
      - alert: RollcallNoServer # the others end with the metrics of the last one
        expr: 'absent(rollcall_build_info)'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No EDS server answers Prometheus'
          runbook: docs/alerts.md#rollcallnoserver
      - alert: RollcallGuardActive
        expr: 'sum by (instance, service) (rollcall_guard_held) > 0'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Silent endpoints of {{ $labels.service }} are kept in service'
          runbook: docs/alerts.md#rollcallguardactive
      - alert: RollcallServersDisagree
        expr: 'rollcall_eds_servers{state="disagrees"} > 0'
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: 'The Envoys of {{ $labels.instance }} receive other endpoints than those of other EDS servers'
          runbook: docs/alerts.md#rollcallserversdisagree
      - alert: RollcallServerSilent
        expr: 'rollcall_eds_servers{state="silent"} > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} does not hear another EDS server'
          runbook: docs/alerts.md#rollcallserversilent
      - alert: RollcallSiteCertificate
        expr: 'max by (host) (rollcall_site_certificate_remaining_ratio) < 0.2'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.host }} is missing or has not been renewed'
          runbook: docs/alerts.md#rollcallsitecertificate
      - alert: RollcallServerNotSettled
        expr: 'rollcall_settled == 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} answers no Envoy yet'
          runbook: docs/alerts.md#rollcallservernotsettled
      - alert: RollcallServerIsolated
        expr: 'rollcall_isolated == 1'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} hears no endpoint at all'
          runbook: docs/alerts.md#rollcallserverisolated
      - alert: RollcallEnvoyBehind
        expr: 'sum by (instance, service) (rollcall_xds_clients_behind) > 0'
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Envoys have not acknowledged the endpoints of {{ $labels.service }}'
          runbook: docs/alerts.md#rollcallenvoybehind
      - alert: RollcallEnvoyRefuses
        expr: 'rollcall_xds_clients_nacking > 0'
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Envoys refuse what {{ $labels.instance }} sends'
          runbook: docs/alerts.md#rollcallenvoyrefuses
      - alert: RollcallMembersRefused
        expr: 'sum by (instance, cause) (rollcall_members_refused) > 0'
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Members may have no endpoint: {{ $labels.cause }}'
          runbook: docs/alerts.md#rollcallmembersrefused
      - alert: RollcallOverrideWithoutEnd
        expr: 'rollcall_overrides_without_end_seconds > 7 * 86400'
        for: 0m
        labels: {severity: info}
        annotations:
          summary: 'An override without an end has been in force at {{ $labels.instance }} for a week'
          runbook: docs/alerts.md#rollcalloverridewithoutend
      - alert: RollcallOverrideOvertaken # the second half is for what happened before the first scrape
        expr: 'increase(rollcall_overrides_overtaken_total[1h]) > 0 or rollcall_overrides_overtaken_total > 0 unless rollcall_overrides_overtaken_total offset 1h'
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: 'An override made at another EDS server had no effect at {{ $labels.instance }}, which has a later one'
          runbook: docs/alerts.md#rollcalloverrideovertaken
      - alert: RollcallFewDescriptors
        expr: 'process_open_fds / process_max_fds > 0.8 and on (job, instance) rollcall_build_info'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has opened 80 % of its file descriptors'
          runbook: docs/alerts.md#rollcallfewdescriptors
      - alert: RollcallClockOffset
        expr: 'rollcall_clock_offset_seconds > 0.5'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.instance }} differs from that of another EDS server'
          runbook: docs/alerts.md#rollcallclockoffset
      - alert: RollcallMachineCertificateExpiring
        expr: 'max by (job) (rollcall_machine_certificates_expiring) > 0'
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A machine that is in use is not renewing its certificate'
          runbook: docs/alerts.md#rollcallmachinecertificateexpiring
      - alert: RollcallPanic
        expr: 'increase(rollcall_panics_total[10m]) > 0 or rollcall_panics_total > 0 unless rollcall_panics_total offset 10m'
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: 'A panic in {{ $labels.where }} at {{ $labels.instance }}'
          runbook: docs/alerts.md#rollcallpanic
