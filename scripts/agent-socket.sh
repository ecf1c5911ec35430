# Sourced by mexec and mon. On a machine without a head, selects the agent of the unnamed lab, as `provision` selects its configuration.
if [ -z "${PROVISION_AGENT_SOCKET:-}" ] && [ ! -e /etc/provision/provision.yaml ] && [ ! -S /run/provision/agent.sock ] &&
  [ -S /run/provision-lab/agent.sock ]; then
  export PROVISION_AGENT_SOCKET=/run/provision-lab/agent.sock
fi
