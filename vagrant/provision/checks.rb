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
                  "sudo apt-get install libvirt-daemon-system qemu-system-x86    # Fedora: sudo dnf install @virtualization",
                  "sudo systemctl start libvirtd")
      end
    end

    # The plugin creates a missing pool, but that one does not start with the host.
    def self.pool(machine)
      name = machine.provider_config.storage_pool_name
      pool = machine.provider.driver.connection.client.list_all_storage_pools.find { |each| each.name == name }
      pool.create unless pool.nil? || pool.active?
    rescue Libvirt::Error => e
      return if pool&.active? # Another head's thread has started it.

      raise Error.new("Cannot start the libvirt storage pool #{name} (#{e.message}).",
                      "virsh --connect #{machine.provider_config.uri} pool-start #{name} --build")
    end

    # Vagrant downloads a box that has a URL or a name such as debian/trixie64.
    def self.box(machine, project)
      name = machine.config.vm.box
      return if machine.box || machine.config.vm.box_url || name.include?("/")

      build = name == OWN_BOX ? ["#{project.box_command}    # or, with a box file from another machine:"] : []
      raise Error.new("The box #{name} is not installed.", *build, "vagrant box add --name #{name} FILE.box")
    end

    def self.package(path)
      return if path.nil? || File.file?(path)

      raise Error, "The package #{path} does not exist. Set PROVISION_PACKAGE to a Debian package of Provision."
    end

    def self.firmware(path)
      return if path.nil? || File.exist?(path)

      raise Error.new("The UEFI firmware #{path} is not installed.", "sudo apt-get install ovmf    # Fedora: sudo dnf install edk2-ovmf")
    end
  end
end
