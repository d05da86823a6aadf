# Unit tests of the alerts with two routers, r1 and r2.
rule_files: [../../deploy/monitoring/alerts.yaml]
tests:
  - name: two routers raise each alert once
    interval: 1m
    input_series:
      - {series: 'tarn_router_host_up{instance="r1", storage_host="a"}', values: 0+0x40}
      - {series: 'tarn_router_host_up{instance="r2", storage_host="a"}', values: 0+0x40}
      - {series: 'tarn_router_host_up{instance="r1", storage_host="b"}', values: 1+0x40}
      - {series: 'tarn_router_host_up{instance="r2", storage_host="b"}', values: 0+0x40}
      - {series: 'tarn_router_host_up{instance="r1", storage_host="c"}', values: 1+0x40}
      - {series: 'tarn_router_host_up{instance="r2", storage_host="c"}', values: 1+0x40}
      - {series: 'tarn_router_pool_location{instance="r1", pool="twice", status="conflict"}', values: 1+0x40}
      - {series: 'tarn_router_pool_location{instance="r2", pool="twice", status="conflict"}', values: 1+0x40}
      - {series: 'tarn_router_pool_location{instance="r1", pool="gone", status="nowhere"}', values: 1+0x40}
      - {series: 'tarn_router_pool_location{instance="r2", pool="gone", status="nowhere"}', values: 1+0x40}
      - {series: 'tarn_router_unbound_placements{instance="r1", pool="tank"}', values: 2+0x40}
      - {series: 'tarn_router_unbound_placements{instance="r2", pool="tank"}', values: 2+0x40}
    promql_expr_test:
      - expr: count by (alertname, storage_host) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="TarnHostNotAnswering", storage_host="a"}', value: 1}
          - {labels: '{alertname="TarnHostNotAnswering", storage_host="b"}', value: 1}
          - {labels: '{alertname="TarnPoolClaimedTwice"}', value: 1}
          - {labels: '{alertname="TarnPoolNotServed"}', value: 1}
          - {labels: '{alertname="TarnPlacementUnbound"}', value: 1}
  - name: a replaced router raises no alert, but the loss of all routers does
    interval: 1m
    input_series:
      - {series: 'tarn_pool_usable{job="replaced", instance="r1", storage_host="a", pool="tank"}', values: 1+0x5 stale}
      - {series: 'tarn_router_host_up{job="replaced", instance="r1", storage_host="a"}', values: 1+0x5 stale}
      - {series: 'tarn_router_host_up{job="replaced", instance="r2", storage_host="a"}', values: 1+0x40}
      - {series: 'tarn_router_host_up{job="lost", instance="r1", storage_host="a"}', values: 1+0x5 stale}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="TarnRoutersDown", job="lost"}', value: 1}
  - name: the hosts of one router stay apart
    interval: 1m
    input_series:
      - {series: 'tarn_replication_held_bytes{instance="r1", storage_host="a", pool="tank"}', values: 30+0x40}
      - {series: 'tarn_replication_held_bytes{instance="r1", storage_host="b", pool="tank"}', values: 30+0x40}
      - {series: 'tarn_pool_available_bytes{instance="r1", storage_host="a", pool="tank"}', values: 100+0x40}
      - {series: 'tarn_reconcile_repairs_total{instance="r1", storage_host="b"}', values: 0 1+0x40}
      - {series: 'tarn_reconcile_rounds_total{instance="r1", storage_host="a"}', values: 100+1x40}
      - {series: 'tarn_reconcile_rounds_total{instance="r1", storage_host="b"}', values: 0+1x40}
      - {series: 'tarn_volume_conditions{instance="r1", storage_host="a", pool="tank", severity="INACCESSIBLE", reason="NotMounted"}', values: 2+0x40}
    promql_expr_test:
      - expr: count by (alertname, storage_host) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="TarnStandbyHoldsSpace", storage_host="a"}', value: 1}
          - {labels: '{alertname="TarnVolumeInaccessible", storage_host="a"}', value: 1}
    alert_rule_test:
      - alertname: TarnVolumeInaccessible
        eval_time: 10m
        exp_alerts:
          - exp_labels: {instance: r1, storage_host: a, pool: tank, reason: NotMounted, severity: critical}
            exp_annotations:
              summary: 2 volumes of pool tank on a are not accessible (NotMounted)
              description: Run `tarn volumes` to list the volumes and suggested fixes.
