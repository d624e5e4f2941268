# Provokes each alert: promtool test rules rules_test.yaml
rule_files: [rules.yaml]
evaluation_interval: 10m
tests:
  - interval: 1m
    input_series:
      - {series: 'rollcall_endpoints{service="web",served="true"}', values: '0x30'}
      - {series: 'rollcall_xds_clients_asking{service="web"}', values: '2x30'}
      - {series: 'rollcall_endpoints{service="old",served="true"}', values: '0x30'}
      - {series: 'rollcall_xds_clients_asking{service="old"}', values: '0x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallServiceHasNoEndpoint
        exp_alerts:
          - exp_labels: {service: web, severity: critical}
            exp_annotations: {summary: 'No endpoint of web is served', runbook: 'docs/alerts.md#rollcallservicehasnoendpoint'}
  - interval: 1m
    input_series: # one of two is stopped, and later the last one dies
      - {series: 'rollcall_build_info{instance="a"}', values: '1x10 stale'}
      - {series: 'rollcall_build_info{instance="b"}', values: '1x30 stale'}
    alert_rule_test:
      - eval_time: 30m
        alertname: RollcallNoServer
        exp_alerts: []
      - eval_time: 50m
        alertname: RollcallNoServer
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: 'No EDS server answers Prometheus', runbook: 'docs/alerts.md#rollcallnoserver'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_guard_held{instance="a",service="web"}', values: '2x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallGuardActive
        exp_alerts:
          - exp_labels: {instance: a, service: web, severity: warning}
            exp_annotations: {summary: 'Silent endpoints of web are kept in service', runbook: 'docs/alerts.md#rollcallguardactive'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_eds_servers{instance="a",state="disagrees"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallServersDisagree
        exp_alerts:
          - exp_labels: {instance: a, state: disagrees, severity: warning}
            exp_annotations: {summary: 'The Envoys of a receive other endpoints than those of other EDS servers', runbook: 'docs/alerts.md#rollcallserversdisagree'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_eds_servers{instance="a",state="silent"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallServerSilent
        exp_alerts:
          - exp_labels: {instance: a, state: silent, severity: warning}
            exp_annotations: {summary: 'a does not hear another EDS server', runbook: 'docs/alerts.md#rollcallserversilent'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_settled{instance="a"}', values: '0x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallServerNotSettled
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations: {summary: 'a answers no Envoy yet', runbook: 'docs/alerts.md#rollcallservernotsettled'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_isolated{instance="a"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallServerIsolated
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations: {summary: 'a hears no endpoint at all', runbook: 'docs/alerts.md#rollcallserverisolated'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_xds_clients_behind{instance="a",service="web"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallEnvoyBehind
        exp_alerts:
          - exp_labels: {instance: a, service: web, severity: warning}
            exp_annotations: {summary: 'Envoys have not acknowledged the endpoints of web', runbook: 'docs/alerts.md#rollcallenvoybehind'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_xds_clients_nacking{instance="a"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallEnvoyRefuses
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations: {summary: 'Envoys refuse what a sends', runbook: 'docs/alerts.md#rollcallenvoyrefuses'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_members_refused{instance="a",cause="signature"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallMembersRefused
        exp_alerts:
          - exp_labels: {instance: a, cause: signature, severity: warning}
            exp_annotations: {summary: 'Members may have no endpoint: signature', runbook: 'docs/alerts.md#rollcallmembersrefused'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_overrides_without_end_seconds{instance="a"}', values: '604000+60x30'}
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallOverrideWithoutEnd
        exp_alerts: []
      - eval_time: 20m
        alertname: RollcallOverrideWithoutEnd
        exp_alerts:
          - exp_labels: {instance: a, severity: info}
            exp_annotations: {summary: 'An override without an end has been in force at a for a week', runbook: 'docs/alerts.md#rollcalloverridewithoutend'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_overrides_overtaken_total{instance="a"}', values: '0x9 1x200'}
      - {series: 'rollcall_overrides_overtaken_total{instance="b"}', values: '2x200'}
      - {series: 'rollcall_overrides_overtaken_total{instance="c"}', values: '0x200'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallOverrideOvertaken
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'An override made at another EDS server had no effect at a, which has a later one', runbook: 'docs/alerts.md#rollcalloverrideovertaken'}
          - exp_labels: {instance: b, severity: warning}
            exp_annotations: {summary: 'An override made at another EDS server had no effect at b, which has a later one', runbook: 'docs/alerts.md#rollcalloverrideovertaken'}
      - eval_time: 80m
        alertname: RollcallOverrideOvertaken
        exp_alerts: []
  - interval: 1m
    input_series:
      - {series: 'process_open_fds{instance="a",job="rollcall"}', values: '900x30'}
      - {series: 'process_max_fds{instance="a",job="rollcall"}', values: '1000x30'}
      - {series: 'rollcall_build_info{instance="a",job="rollcall"}', values: '1x30'}
      - {series: 'process_open_fds{instance="b",job="web"}', values: '900x30'}
      - {series: 'process_max_fds{instance="b",job="web"}', values: '1000x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallFewDescriptors
        exp_alerts:
          - exp_labels: {instance: a, job: rollcall, severity: warning}
            exp_annotations: {summary: 'a has opened 80 % of its file descriptors', runbook: 'docs/alerts.md#rollcallfewdescriptors'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_clock_offset_seconds{instance="a"}', values: '2x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallClockOffset
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations: {summary: 'The clock of a differs from that of another EDS server', runbook: 'docs/alerts.md#rollcallclockoffset'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_panics_total{instance="a",where="http"}', values: '0+1x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallPanic
        exp_alerts:
          - exp_labels: {instance: a, where: http, severity: critical}
            exp_annotations: {summary: 'A panic in http at a', runbook: 'docs/alerts.md#rollcallpanic'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_machine_certificates_expiring{instance="a",job="rollcall"}', values: '1x30'}
      - {series: 'rollcall_machine_certificates_expiring{instance="b",job="rollcall"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallMachineCertificateExpiring
        exp_alerts:
          - exp_labels: {job: rollcall, severity: warning}
            exp_annotations: {summary: 'A machine that is in use is not renewing its certificate', runbook: 'docs/alerts.md#rollcallmachinecertificateexpiring'}
  - interval: 1m
    input_series:
      - {series: 'rollcall_site_certificate_remaining_ratio{instance="a",host="shop.example.org"}', values: '0.1x30'}
      - {series: 'rollcall_site_certificate_remaining_ratio{instance="a",host="cart.example.org"}', values: '0.3x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: RollcallSiteCertificate
        exp_alerts:
          - exp_labels: {host: shop.example.org, severity: warning}
            exp_annotations: {summary: 'The certificate of shop.example.org is missing or has not been renewed', runbook: 'docs/alerts.md#rollcallsitecertificate'}
  # With a verdict, the released alerts keep their labels. They end with the verdict's problems, as after a dismissal.
  - interval: 1m
    input_series:
      - {series: 'rollcall_endpoints{job="eds",instance="a",env="live",service="web",served="true"}', values: '0x50'}
      - {series: 'rollcall_xds_clients_asking{job="eds",instance="a",env="live",service="web"}', values: '1x50'}
      - {series: 'rollcall_guard_held{job="eds",instance="a",env="live",service="web"}', values: '2x50'}
      - {series: 'rollcall_eds_servers{job="eds",instance="a",env="live",state="silent"}', values: '1x50'}
      - {series: 'rollcall_eds_servers{job="eds",instance="a",env="live",state="disagrees"}', values: '1x50'}
      - {series: 'rollcall_settled{job="eds",instance="a",env="live"}', values: '0x50'}
      - {series: 'rollcall_isolated{job="eds",instance="a",env="live"}', values: '1x50'}
      - {series: 'rollcall_xds_clients_behind{job="eds",instance="a",env="live",service="web"}', values: '1x50'}
      - {series: 'rollcall_xds_clients_nacking{job="eds",instance="a",env="live"}', values: '1x50'}
      - {series: 'rollcall_members_refused{job="eds",instance="a",env="live",cause="signature"}', values: '1x50'}
      - {series: 'rollcall_clock_offset_seconds{job="eds",instance="a",env="live"}', values: '2x50'}
      - {series: 'rollcall_machine_certificates_expiring{job="eds",instance="a",env="live"}', values: '1x50'}
      - {series: 'rollcall_site_certificate_remaining_ratio{job="eds",instance="a",env="live",host="shop.example.org"}', values: '0x50'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="none"}', values: '0x50'}
      - {series: 'rollcall_build_info{job="eds",instance="a",env="live"}', values: '1x50'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="empty",service="web"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="guard",service="web"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="silent",subject="b"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="disagrees"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="unsettled",subject="a"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="isolated",subject="a"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="behind",subject="edge"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="refusing",subject="edge"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="refused",service="web"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="clock"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="machine_expiring",subject="web-2"}', values: '1x25 stale'}
      - {series: 'rollcall_problems{job="eds",instance="a",env="live",kind="site_certificate",subject="shop.example.org"}', values: '1x25 stale'}
    promql_expr_test:
      - eval_time: 20m
        expr: sum without (alertstate, severity) (ALERTS)
        exp_samples:
          - {labels: '{alertname="RollcallServiceHasNoEndpoint",service="web"}', value: 1}
          - {labels: '{alertname="RollcallGuardActive",instance="a",service="web"}', value: 1}
          - {labels: '{alertname="RollcallServerSilent",job="eds",instance="a",env="live",state="silent"}', value: 1}
          - {labels: '{alertname="RollcallServersDisagree",job="eds",instance="a",env="live",state="disagrees"}', value: 1}
          - {labels: '{alertname="RollcallServerNotSettled",job="eds",instance="a",env="live"}', value: 1}
          - {labels: '{alertname="RollcallServerIsolated",job="eds",instance="a",env="live"}', value: 1}
          - {labels: '{alertname="RollcallEnvoyBehind",instance="a",service="web"}', value: 1}
          - {labels: '{alertname="RollcallEnvoyRefuses",job="eds",instance="a",env="live"}', value: 1}
          - {labels: '{alertname="RollcallMembersRefused",instance="a",cause="signature"}', value: 1}
          - {labels: '{alertname="RollcallClockOffset",job="eds",instance="a",env="live"}', value: 1}
          - {labels: '{alertname="RollcallMachineCertificateExpiring",job="eds"}', value: 1}
          - {labels: '{alertname="RollcallSiteCertificate",host="shop.example.org"}', value: 1}
      - eval_time: 40m
        expr: ALERTS
        exp_samples: []
  # Two servers raise one alert, which survives the loss of either. The guard is on a server that is not scraped.
  - interval: 1m
    input_series:
      - {series: 'rollcall_problems{job="eds",instance="a",kind="failing",service="web"}', values: '1x15 stale'}
      - {series: 'rollcall_problems{job="eds",instance="b",kind="failing",service="web"}', values: '1x30'}
      - {series: 'rollcall_problems{job="eds",instance="b",kind="guard",service="web"}', values: '1x30'}
    alert_rule_test:
      - eval_time: 10m
        alertname: RollcallRequestsFail
        exp_alerts:
          - exp_labels: {job: eds, service: web, severity: critical}
            exp_annotations: {summary: 'rollcall status reports a problem of web', runbook: 'docs/alerts.md#rollcallrequestsfail'}
      - eval_time: 20m
        alertname: RollcallRequestsFail
        exp_alerts:
          - exp_labels: {job: eds, service: web, severity: critical}
            exp_annotations: {summary: 'rollcall status reports a problem of web', runbook: 'docs/alerts.md#rollcallrequestsfail'}
      - eval_time: 20m
        alertname: RollcallGuardActive
        exp_alerts:
          - exp_labels: {job: eds, service: web, severity: warning}
            exp_annotations: {summary: 'rollcall status reports a problem of web', runbook: 'docs/alerts.md#rollcallguardactive'}
