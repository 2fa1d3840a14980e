# Cases for `promtool test rules`. Time begins at 0.
rule_files: [../../../../deploy/prometheus/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'drover_route_certificate_expiry_timestamp_seconds{host="tomorrow.test"}', values: 86400+0x10 }
      - { series: 'drover_route_certificate_expiry_timestamp_seconds{host="short-lived.test"}', values: 288000+0x10 }
      - { series: 'drover_route_certificate_expiry_timestamp_seconds{host="none.test"}', values: 0+0x10 }
      - { series: 'drover_problem_start_timestamp_seconds{node="m1", name="web", severity="warning"}', values: 1+0x10 }
      - { series: 'drover_problem_start_timestamp_seconds{node="m2", name="web", severity="warning"}', values: 1+0x10 }
      - { series: 'drover_ingress_request_duration_seconds_bucket{service="slowed", le="0.1"}', values: 0+60x5 300+0x4 }
      - { series: 'drover_ingress_request_duration_seconds_bucket{service="slowed", le="10"}', values: 0+60x10 }
      - { series: 'drover_ingress_request_duration_seconds_bucket{service="slowed", le="+Inf"}', values: 0+60x10 }
      - { series: 'drover_ingress_request_duration_seconds_bucket{service="polling", le="0.1"}', values: 0+0x10 }
      - { series: 'drover_ingress_request_duration_seconds_bucket{service="polling", le="10"}', values: 0+60x10 }
      - { series: 'drover_ingress_request_duration_seconds_bucket{service="polling", le="+Inf"}', values: 0+60x10 }
    promql_expr_test:
      - expr: count by (alertname, severity, host, name, service) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="CertificateExpires", severity="critical", host="tomorrow.test"}', value: 1 }
          - { labels: '{alertname="Problem", severity="warning", name="web"}', value: 1 }
          - { labels: '{alertname="ProblemsUnknown", severity="warning"}', value: 1 }
          - { labels: '{alertname="RequestsSlow", severity="warning", service="slowed"}', value: 1 }
