# promtool test rules deploy/prometheus/alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: one server of three is down, then the store is unavailable
    interval: 1m
    input_series:
      - series: 'election_agent_store_node_state{job="election-agent",instance="a",node="redis-1",state="down"}'
        values: "0 1x10"
      - series: 'election_agent_store_node_state{job="election-agent",instance="a",node="redis-2",state="down"}'
        values: "0x11"
      - series: 'election_agent_unavailable_total{job="election-agent",instance="a"}'
        values: "0x5 10 20 30 40 50"
    alert_rule_test:
      - {eval_time: 1m, alertname: ElectionAgentStoreDown, exp_alerts: []} # a restart is no alert
      - eval_time: 3m
        alertname: ElectionAgentStoreDown
        exp_alerts:
          - exp_labels: {severity: warning, job: election-agent, instance: a, node: redis-1, state: down}
            exp_annotations:
              summary: "Store node redis-1 of a is down"
              action: "Check the agent's log or run `electctl doctor --store URL`. A Redis quorum keeps working while a majority is up, so do not restart another node."
      - {eval_time: 5m, alertname: ElectionAgentCannotDecide, exp_alerts: []}
      - eval_time: 9m
        alertname: ElectionAgentCannotDecide
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "The store is unavailable to a, so campaigns and renewals fail"
              action: "Read the cause from /readyz and restore access to the store. See docs/operations/troubleshooting.md#requests-fail-with-412"

  - name: leaders of one kind flap; those of the other resign as they should
    interval: 1m
    input_series:
      - series: 'election_agent_leader_changes_total{job="election-agent",instance="a",kind="cron",reason="expired"}'
        values: "0+12x30"
      - series: 'election_agent_leader_changes_total{job="election-agent",instance="a",kind="shard",reason="expired"}'
        values: "0+1x30"
      - series: 'election_agent_leader_changes_total{job="election-agent",instance="a",kind="shard",reason="resigned"}'
        values: "0+60x30"
    alert_rule_test:
      - eval_time: 25m
        alertname: ElectionLeadersExpire
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, kind: cron}
            exp_annotations:
              summary: "Leases of kind cron expire frequently"
              action: "Find the elections on the status page, and check whether their leaders crash or renew too late. See docs/operations/troubleshooting.md#the-leader-changes-too-often"

  - name: a certificate expires in eight days, in six, and there is none
    interval: 1m
    input_series:
      - series: 'election_agent_tls_certificate_expiry_seconds{job="election-agent",instance="a"}'
        values: "691200x3000" # eight days after the test begins
      - series: 'election_agent_tls_certificate_expiry_seconds{job="election-agent",instance="b"}'
        values: "0x3000"
    alert_rule_test:
      - {eval_time: 12h, alertname: ElectionAgentCertificateEnds, exp_alerts: []}
      - eval_time: 48h
        alertname: ElectionAgentCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, job: election-agent, instance: a}
            exp_annotations:
              summary: "The TLS certificate of a expires within a week"
              action: "Replace the files in tls.cert and tls.key. The agent reloads them automatically."

  - name: the agents of one zone stand by, then those of both
    interval: 1m
    input_series:
      - series: 'election_agent_standby{job="election-agent",instance="a",zone="east"}'
        values: "1x30"
      - series: 'election_agent_standby{job="election-agent",instance="b",zone="west"}'
        values: "0x10 1x20"
    alert_rule_test:
      - {eval_time: 10m, alertname: ElectionAgentsAllStandBy, exp_alerts: []}
      - eval_time: 20m
        alertname: ElectionAgentsAllStandBy
        exp_alerts:
          - exp_labels: {severity: critical, job: election-agent}
            exp_annotations:
              summary: "All agents are in standby, so no leader can be elected"
              action: "Activate one site with `electctl control set-status active`. See docs/operations/high-availability.md#standby-agents"
