# Unit tests for `promtool test rules`. Samples are one minute apart.
rule_files: [../../deploy/monitoring/alerts.yaml]
tests:
  - name: only a process that stays dead raises TarnDown
    interval: 1m
    input_series:
      - {series: 'tarn_pool_usable{job="tarn", instance="dead", pool="tank"}', values: 1+0x5 stale}
      - {series: 'tarn_build_info{job="tarn", instance="dead"}', values: 1+0x5 stale}
      - {series: 'tarn_pool_usable{job="tarn", instance="upgraded", pool="tank"}', values: 1+0x5 stale _ 1+0x20}
      - {series: 'tarn_build_info{job="tarn", instance="upgraded", version="1"}', values: 1+0x5 stale}
      - {series: 'tarn_build_info{job="tarn", instance="upgraded", version="2"}', values: _x8 1+0x20}
      - {series: 'tarn_pool_usable{job="tarn", instance="standby", pool="tank"}', values: 1+0x5 stale}
      - {series: 'tarn_build_info{job="tarn", instance="standby"}', values: 1+0x30}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="TarnDown", instance="dead"}', value: 1}]
  - name: the first increase raises an alert only if the counter started at 0
    interval: 1m
    input_series:
      - {series: 'tarn_rpcs_total{instance="zero", method="CreateVolume", code="Internal"}', values: 0 0 1 1 1}
      - {series: 'tarn_rpcs_total{instance="absent", method="CreateVolume", code="Internal"}', values: _ _ 1 1 1}
      - {series: 'tarn_trash_evictions_total{instance="zero", pool="tank"}', values: 0 0 1 1 1}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="TarnInternalErrors", instance="zero"}', value: 1}
          - {labels: '{alertname="TarnTrashEvicted", instance="zero"}', value: 1}
  - name: an unusable wrapped key raises one alert
    interval: 1m
    input_series:
      - {series: 'tarn_volume_conditions{instance="a", pool="tank", severity="DEGRADED", reason="WrappedKeyUnusable"}', values: 1+0x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TarnKeysAtRisk"}', value: 1}]
  - name: fast growth needs no history
    interval: 1m
    input_series:
      - {series: 'tarn_pool_available_bytes{instance="a", pool="fast"}', values: 1258291200-1048576x200}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="burst"}', values: 1000-10x45 550x150}
    alert_rule_test:
      - {alertname: TarnPoolFillingUp, eval_time: 110m}
      - alertname: TarnPoolFillingUp
        eval_time: 130m
        exp_alerts:
          - exp_labels: {instance: a, pool: fast, severity: warning}
            exp_annotations:
              summary: Pool fast on a will be full within four days
              description: 1.045GiB are free. `tarn top --sort written` shows who writes, and `tarn volumes --sort used` shows the largest volumes.
  - name: a standby that is away raises alerts
    interval: 1m
    input_series:
      - {series: 'tarn_replication_synced_timestamp_seconds{instance="a", pool="away"}', values: 1+0x50}
      - {series: 'tarn_replication_synced_timestamp_seconds{instance="a", pool="current"}', values: 1+60x50}
      - {series: 'tarn_replication_interval_seconds{instance="a", pool="away"}', values: 300+0x50}
      - {series: 'tarn_replication_interval_seconds{instance="a", pool="current"}', values: 300+0x50}
      - {series: 'tarn_replication_concerns{instance="a", pool="away"}', values: 1+0x50}
      - {series: 'tarn_replication_concerns{instance="a", pool="current"}', values: 0+0x50}
      - {series: 'tarn_replication_held_bytes{instance="a", pool="away"}', values: 30+0x50}
      - {series: 'tarn_replication_held_bytes{instance="a", pool="current"}', values: 20+0x50}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="away"}', values: 100+0x50}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="current"}', values: 100+0x50}
    promql_expr_test:
      - expr: count by (alertname, pool) (ALERTS{alertstate="firing"})
        eval_time: 45m
        exp_samples:
          - {labels: '{alertname="TarnStandbyStale", pool="away"}', value: 1}
          - {labels: '{alertname="TarnStandbyNeedsAttention", pool="away"}', value: 1}
          - {labels: '{alertname="TarnStandbyHoldsSpace", pool="away"}', value: 1}
  - name: a cache that stays on, damage and a missed verification
    interval: 1m
    input_series:
      - {series: 'tarn_ha_volatile_caches{instance="stubborn", zpool="tank"}', values: 2+0x9}
      - {series: 'tarn_ha_volatile_caches{instance="reset", zpool="tank"}', values: 0 1 0+0x7}
      - {series: 'tarn_ha_damaged{instance="a", zpool="tank"}', values: 1+0x9}
      - {series: 'tarn_ha_verified_timestamp_seconds{instance="late", zpool="tank"}', values: -3100000+0x9}
      - {series: 'tarn_ha_verified_timestamp_seconds{instance="a", zpool="tank"}', values: -2700000+0x9}
    promql_expr_test:
      - expr: count by (alertname, instance, alertstate) (ALERTS)
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="TarnVolatileWriteCache", instance="stubborn", alertstate="firing"}', value: 1}
          - {labels: '{alertname="TarnCopyDamaged", instance="a", alertstate="firing"}', value: 1}
          - {labels: '{alertname="TarnCopiesNotVerified", instance="late", alertstate="pending"}', value: 1}
  - name: a short resynchronization raises no alert
    interval: 1m
    input_series:
      - {series: 'tarn_ha_current_copies{instance="alone", zpool="tank"}', values: 2 1+0x14}
      - {series: 'tarn_ha_current_copies{instance="rebooted", zpool="tank"}', values: 2 1+0x5 2+0x8}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: '{alertname="TarnPoolNotRedundant", instance="alone"}', value: 1}]
