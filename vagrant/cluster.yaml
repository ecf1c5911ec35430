# The nodes of the test cluster. For more nodes, extend the range, for example to n[001-004], and run `vagrant up` again.
# A `+` after a MAC or IP address increments it for each node.
version: 1
groups:
  compute:
    image: debian-13
nodes:
  n[001-002]:
    macs: ["52:54:00:77:00:01+"]
    ip: 10.77.0.11+
    groups: [compute]
