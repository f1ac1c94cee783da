# Alerts for Prometheus on what `agent-swarm serve` tells. alerts.test.yml has a case for each: promtool test rules alerts.test.yml
groups:
  - name: agent-swarm
    rules:
      - alert: AgentSwarmMetricsDown
        expr: up{job="agent-swarm"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'agent-swarm serve does not answer at {{ $labels.instance }}'
      - alert: AgentSwarmServerUnavailable
        expr: agent_swarm_source_up{source!="management"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.source }} does not answer: tasks wait, and nothing is lost'
      - alert: AgentSwarmNoConsumers
        expr: agent_swarm_queue_consumers == 0 and agent_swarm_queue_waiting > 0 unless agent_swarm_queue_paused == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.queue }} has no consumer'
          action: 'See that its workflow is published and n8n runs: agent-swarm doctor'
      - alert: AgentSwarmTopologyMissing
        expr: agent_swarm_queue_topology_missing > 0
        labels: { severity: critical }
        annotations:
          summary: 'The trigger of {{ $labels.queue }} lacks a queue or exchange'
          action: 'See which one: agent-swarm top'
      - alert: AgentSwarmLanesExhausted
        expr: agent_swarm_queue_lanes_exhausted == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A backlog of {{ $labels.queue }} finds no spill lane'
          action: 'See why: agent-swarm top'
      - alert: AgentSwarmResumeFailed
        expr: agent_swarm_resume_failed == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Executions that wait at Run in Parallel are not resumed'
          action: 'See why: agent-swarm doctor'
      - alert: AgentSwarmOutage
        expr: agent_swarm_queue_outage == 1
        labels: { severity: critical }
        annotations:
          summary: 'Executions of {{ $labels.queue }} fail in a row: a server that they need is unavailable'
          action: 'See which one: agent-swarm top'
      - alert: AgentSwarmStalled
        expr: >-
          agent_swarm_queue_ready > 0 and agent_swarm_queue_consumers > 0
          unless rate(agent_swarm_tasks_received_total[15m]) > 0
          unless agent_swarm_queue_rate_limited == 1
          unless agent_swarm_queue_paused == 1
          unless (agent_swarm_queue_ready == agent_swarm_queue_spilled and agent_swarm_queue_suspended > 0)
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: 'Tasks wait in {{ $labels.queue }}, and its consumers take none'
      - alert: AgentSwarmQueueGrows
        expr: agent_swarm_queue_waiting > 1000 and deriv(agent_swarm_queue_waiting[15m]) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} tasks wait in {{ $labels.queue }}, more from minute to minute'
      - alert: AgentSwarmTasksWaitLong
        expr: agent_swarm_queue_oldest_seconds > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Tasks of {{ $labels.queue }} wait for an hour and longer'
      - alert: AgentSwarmDeadLetters
        expr: >-
          sum by (queue, vhost) (increase(agent_swarm_tasks_dead_lettered_total{reason!="canceled_by_user"}[10m])) > 0
          or sum by (queue, vhost) (delta(agent_swarm_queue_dead_letters[10m]))
          - sum by (queue, vhost) (increase(agent_swarm_tasks_dead_lettered_total{reason="canceled_by_user"}[10m])) > 0.5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'Tasks of {{ $labels.queue }} failed for good'
          action: >-
            agent-swarm dead-letters list -- '{{ reReplaceAll "'" `'\''` $labels.queue }}'
      - alert: AgentSwarmCrashes
        expr: increase(agent_swarm_tasks_crashes_total[15m]) > 3
        labels: { severity: warning }
        annotations:
          summary: 'n8n processes crash while they work on tasks of {{ $labels.queue }}'
      - alert: AgentSwarmRateLimitBlocked
        expr: agent_swarm_rate_limit_blocked == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.rate_limit | reReplaceAll "^[^:]+:(.+):[0-9a-f]{12}$" "$1" }} has been blocked for five minutes'
      - alert: AgentSwarmRateLimitUsedUp
        expr: >-
          max_over_time(agent_swarm_rate_limit_used[2m]) / agent_swarm_rate_limit_limit > 0.9
          and on (rate_limit) max_over_time(agent_swarm_rate_limit_waiting[2m]) > 0
        for: 15m
        labels: { severity: info }
        annotations:
          summary: '{{ $labels.constraint }} of {{ $labels.rate_limit | reReplaceAll "^[^:]+:(.+):[0-9a-f]{12}$" "$1" }} is used up, and calls wait'
