# yaml-language-server: $schema=../schemas/cluster.json
# docs/example-site.md explains this site. The addresses and the disk are those of the lab.
version: 1
groups:
  site:
    image: site
    settings:
      variables:
        siteName: Example Lab
        clusterNetwork: 10.77.0.0/24
      slurm: { enabled: true }
      files:
        /opt/site: { from: files/software }
        /etc/lmod/modulespath: { from: files/modulespath }
        /etc/containers: { from: files/containers }
        /etc/sudoers.d/admins: { content: "%admins ALL=(ALL) NOPASSWD: ALL\n", mode: "0440" }
        /etc/motd: { template: motd }
        /etc/default/prometheus-node-exporter:
          template: node-exporter
          reload: prometheus-node-exporter.service
  login:
    groups: [site]
    settings:
      slurm: { role: submit }
      services: { nftables.service: on }
      files:
        /etc/nftables.conf: { template: firewall, reload: nftables.service }
  compute:
    groups: [site]
    settings:
      slurm: { loginGroups: [admins] }
      disks:
        local: { size: 4GB, count: 1 }
      filesystems:
        swap: { on: { disk: local }, type: swap, size: 512MiB }
        /scratch: { on: { disk: local }, type: ext4, size: rest, mode: "1777", scratch: true }
      files:
        /etc/systemd/system/site-setup.service: { from: files/site-setup.service }
        /etc/containers/storage.conf: { from: files/storage-on-scratch.conf }
      services: { site-setup.service: on }
      healthChecks:
        site-setup: { command: systemctl is-active site-setup.service, beforeJobs: true }
nodes:
  login1: { macs: ["52:54:00:77:00:01"], ip: 10.77.0.11, groups: [login] }
  n[001-002]: { macs: ["52:54:00:77:00:02+"], ip: 10.77.0.12+, groups: [compute] }
