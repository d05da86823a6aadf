# Unit tests for `promtool test rules` that span days. Rare evaluations keep them fast.
rule_files: [../../deploy/monitoring/alerts.yaml]
evaluation_interval: 30m
tests:
  - name: only a pool that shrinks day after day is filling up
    interval: 5m
    input_series:
      # A day has 288 samples. On the third day, "steady" and "nightly" have less than four days left.
      - {series: 'tarn_pool_available_bytes{instance="a", pool="steady"}', values: 1800-1x900}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="nightly"}', values: 6000x143 5000x287 4000x287 3000x200}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="slow"}', values: 2400-1x900}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="one large volume today"}', values: 9000x700 1000x200}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="one large volume yesterday"}', values: 9000x400 1000x500}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="cycle"}', values: 900-1x287 900-1x287 900-1x287 900-1x50}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="extended"}', values: 1800-1x800 9000-1x100}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="restarted"}', values: 9000x400 5000x300 0x5 5000x200}
      - {series: 'tarn_pool_available_bytes{instance="a", pool="unusable"}', values: 1800-1x800 0x100}
    promql_expr_test:
      - expr: count by (pool) (ALERTS{alertname="TarnPoolFillingUp", alertstate="firing"})
        eval_time: 71h
        exp_samples: [{labels: '{pool="steady"}', value: 1}, {labels: '{pool="nightly"}', value: 1}]
      - expr: count_over_time(ALERTS{alertstate="firing", pool!~"steady|nightly|extended|unusable"}[3d])
        eval_time: 71h
