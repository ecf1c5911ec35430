# Prometheus alerting rules for Provision. They expect the scrape job to be named "provision".
groups:
  - name: provision
    rules:
      - alert: ProvisionHeadUnreachable
        expr: up{job="provision"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus cannot scrape the head {{ $labels.instance }}"
          description: Run provision status on the head. If it is running, check with provision list-tokens that the token has not expired.

      # This covers every kind of problem. The rules below it name some of them in more detail, and add trends.
      - alert: ProvisionProblem
        expr: provision_problems > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ with $labels.node }}Node {{ . }}{{ else }}The head{{ end }} has a problem ({{ $labels.kind }})"
          description: Run provision status, which shows the cause and its remedy.

      - alert: ProvisionComponentDown
        expr: provision_component_up{component!~"caches|heads|health|recovery|schedules|image-builds"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The head's {{ $labels.component }} service is degraded or not running"
          description: Run provision status and provision doctor.

      - alert: ProvisionRackCacheDown
        expr: provision_rack_cache_up == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The rack cache {{ $labels.cache }} is not used, so its nodes download from the head"
          description: Run provision status.

      - alert: ProvisionScheduledTaskFailed
        expr: provision_component_up{component=~"schedules|image-builds"} == 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "A scheduled task of the head has failed ({{ $labels.component }})"
          description: Run provision status.

      - alert: ProvisionComponentRestarting
        expr: increase(provision_component_restarts_total[15m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "The head's {{ $labels.component }} service keeps restarting"
          description: Read the head's log with journalctl -u provision.

      - alert: ProvisionFailoverNotReady
        expr: provision_failover_ready == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The standby head would not take over
          description: Run provision head status.

      - alert: ProvisionServiceDown
        expr: provision_service_state{state=~"down|stopped"}
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The HTTP service {{ $labels.service }} is {{ $labels.state }}"
          description: Run provision list-services.

      - alert: ProvisionServiceCertificateExpiring
        expr: provision_service_certificate_renewal_due_time_seconds < time()
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The certificate of the HTTP service {{ $labels.service }} is due for renewal"
          description: Run provision list-services.

      - alert: ProvisionNodeLost
        expr: provision_node_phase{phase="lost"} unless on (job, instance, node) provision_node_drained
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} has stopped reporting"
          description: "Run provision why {{ $labels.node }}. Drain a node before maintenance to avoid this alert."

      - alert: ProvisionManyNodesLost
        expr: >-
          provision_nodes{phase="lost"} > 2
          and on (job, instance) sum without (phase) (provision_nodes{phase="lost"})
          > 0.25 * sum without (phase) (provision_nodes{phase=~"up|lost"})
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} nodes have stopped reporting"
          description: More than a quarter of the running nodes are lost. Check the switches and the power supply.

      - alert: ProvisionBootFailed
        expr: provision_node_phase{phase="failed"} unless on (job, instance, node) provision_node_drained
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} failed to boot"
          description: "Run provision why {{ $labels.node }}."

      - alert: ProvisionBootStuck
        expr: sum without (phase) (provision_node_phase{phase!~"new|up|lost|down|failed|local"}) unless on (job, instance, node) provision_node_drained
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} has been booting for 15 minutes"
          description: "Run provision why {{ $labels.node }}."

      - alert: ProvisionBondDegraded
        expr: provision_node_bond_degraded > 0 unless on (job, instance, node) provision_node_drained
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Bond {{ $labels.bond }} of {{ $labels.node }} is degraded"
          description: "Run provision show-node {{ $labels.node }}, then check the cable and the switch port."

      - alert: ProvisionArrayDegraded
        expr: provision_node_array_state{state=~"degraded|unknown"} unless on (job, instance, node) provision_node_drained
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Array {{ $labels.array }} of {{ $labels.node }} is {{ $labels.state }}"
          description: "Run provision show-node {{ $labels.node }}, then replace the failed disk."

      - alert: ProvisionArrayFailed
        expr: provision_node_array_state{state=~"failed|absent"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Array {{ $labels.array }} of {{ $labels.node }} is {{ $labels.state }}"
          description: "Run provision show-node {{ $labels.node }}."

      - alert: ProvisionNodeProblem
        expr: provision_node_problems > 0 unless on (job, instance, node) provision_node_drained
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} reports a problem ({{ $labels.kind }})"
          description: "Run provision why {{ $labels.node }}."

      - alert: ProvisionNodeUnhealthy
        expr: provision_node_unhealthy unless on (job, instance, node) provision_node_drained
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.node }} fails the health check {{ $labels.check }} and takes no new work"
          description: "Run provision why {{ $labels.node }}."

      - alert: ProvisionHealthAlarm
        expr: provision_health_alarm_nodes > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "The health check {{ $labels.check }} fails on {{ $value }} nodes, which still take work"
          description: Run provision status. Look for a common cause, such as a file server or the check itself.

      - alert: ProvisionRecoveryStopped
        expr: provision_recovery_nodes > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} silent nodes will not return by themselves ({{ $labels.state }})"
          description: Run provision status, and provision why for one of the nodes.

      - alert: ProvisionImageOutdated
        expr: provision_image_outdated{reason="old"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The image {{ $labels.image }}@{{ $labels.version }} is in use and has old packages"
          description: Run provision list-images for the next step of the update.

      - alert: ProvisionDhcpPoolNearlyFull
        expr: provision_dhcp_pool_used_addresses / provision_dhcp_pool_addresses > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The DHCP pool of {{ $labels.subnet }} is {{ $value | humanizePercentage }} full"
          description: Run provision list-leases. Add the discovered machines as nodes, or enlarge the pool.

      - alert: ProvisionDhcpDropsRequests
        expr: >-
          increase(provision_dhcp_decisions_total{reason=~"pool-exhausted|conflict|not-saved|overloaded|buffer-full"}[10m]) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "DHCP has dropped requests ({{ $labels.reason }})"
          description: Run provision events and provision doctor.
