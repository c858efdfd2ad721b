global:
  scrape_interval: 10s
rule_files: [/etc/prometheus/alerts.yaml]
scrape_configs:
  - job_name: kafka
    static_configs:
      - targets: ["kafka-1:9405", "kafka-2:9405", "kafka-3:9405"]
