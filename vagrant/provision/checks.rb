module ProvisionCluster
  # Checks of the host, each with the commands that fix it.
  module Checks
    OWN_BOX = "provision-head".freeze

    def self.connection_error(uri, reason)
      if reason.match?(/permission denied|access denied|authentication/i)
        Error.new("You have no permission to use libvirt at #{uri} (#{reason}).",
                  "sudo usermod --append --groups libvirt $USER", "newgrp libvirt    # or log in again")
      else
        Error.new("Cannot connect to libvirt at #{uri} (#{reason}).",
                  "sudo apt-get install libvirt-daemon-system qemu-system-x86", "sudo systemctl start libvirtd")
      end
    end

    def self.pool(machine)
      name = machine.provider_config.storage_pool_name
      pool = machine.provider.driver.connection.client.list_all_storage_pools.find { |each| each.name == name }
      return if pool&.active?

      virsh = "virsh --connect #{machine.provider_config.uri}"
      start = ["#{virsh} pool-start #{name} --build", "#{virsh} pool-autostart #{name}"]
      raise Error.new("The libvirt storage pool #{name} is not active.", *start) if pool

      target = name == "default" ? "/var/lib/libvirt/images" : "/var/lib/libvirt/#{name}"
      raise Error.new("The libvirt storage pool #{name} does not exist.",
                      "#{virsh} pool-define-as #{name} dir --target #{target}", *start)
    end

    # Vagrant downloads a box that has a URL or a name such as debian/trixie64.
    def self.box(machine)
      name = machine.config.vm.box
      return if machine.box || machine.config.vm.box_url || name.include?("/")

      fix = name == OWN_BOX ? "sudo provision vagrant box" : "vagrant box add --name #{name} FILE.box"
      raise Error.new("The box #{name} is not installed.", fix)
    end

    def self.package(path)
      return if path.nil? || File.file?(path)

      raise Error, "The package #{path} does not exist. Set PROVISION_PACKAGE to a Debian package of Provision."
    end

    def self.firmware(path)
      return if path.nil? || File.exist?(path)

      raise Error.new("The UEFI firmware #{path} is not installed.", "sudo apt-get install ovmf")
    end
  end
end
