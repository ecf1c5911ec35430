module ProvisionCluster
  # Connections by the ssh program. Unlike Vagrant's own, they can be used from several threads.
  module Ssh
    SETTINGS = %w[BatchMode=yes IdentitiesOnly=yes StrictHostKeyChecking=no UserKnownHostsFile=/dev/null
                  LogLevel=ERROR ConnectTimeout=120 ServerAliveInterval=30].freeze

    # Returns the command line for the `ssh_info` of a Vagrant machine.
    def self.command(info, *options)
      settings = SETTINGS + (info[:proxy_command] ? ["ProxyCommand=#{info[:proxy_command]}"] : [])
      ["ssh", *settings.flat_map { |setting| ["-o", setting] }, *info[:private_key_path].flat_map { |key| ["-i", key] },
       "-p", info[:port].to_s, *options, "#{info[:username]}@#{info[:host]}"]
    end
  end
end
