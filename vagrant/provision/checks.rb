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
      config = machine.provider_config
      pools = machine.provider.driver.connection.client.list_all_storage_pools
      pool = pools.find { |each| each.name == config.storage_pool_name } || adopt_pool(config, pools)
      name = config.storage_pool_name
      pool.create unless pool.nil? || pool.active?
    rescue Libvirt::Error => e
      return if pool&.active? # Another machine's thread has started it.

      raise Error.new("Cannot start the libvirt storage pool #{name} (#{e.message}).",
                      "virsh --connect #{machine.provider_config.uri} pool-start #{name} --build")
    end

    # libvirt refuses to create the pool "default" if another one has its directory, such as "images" from virt-install.
    def self.adopt_pool(config, pools)
      return unless config.storage_pool_name == "default"

      path = config.storage_pool_path || "/var/lib/libvirt/images"
      pool = pools.find { |each| Nokogiri::XML(each.xml_desc).at("/pool/target/path")&.text == path } or return
      config.snapshot_pool_name = pool.name if config.snapshot_pool_name == "default"
      config.storage_pool_name = pool.name
      pool
    end

    # `cp -r` also copies the machines' IDs, with which `vagrant destroy` would remove the machines of the original.
    def self.not_copied(root)
      Dir.glob(".vagrant/machines/*/libvirt/id", base: root).each do |id|
        own = File.join(root, id)
        record = File.join(File.dirname(own), "vagrant_cwd")
        next unless File.exist?(record)

        origin = File.read(record, encoding: "UTF-8").chomp
        other = File.join(origin, id)
        next unless File.readable?(other) && File.read(other) == File.read(own)
        next if File.identical?(File.dirname(other), File.dirname(own))

        raise Error.new("This project is a copy of #{origin}, and would control its machines.",
                        "rm -r #{File.join(root, '.vagrant').shellescape}")
      end
    end

    # The plugin advises to repeat `vagrant up`, which cannot help.
    def self.name_taken_error(uri, domain)
      Error.new("The machine #{domain} belongs to an earlier project in this directory. If you have moved that project, use " \
                "`vagrant destroy` there. If its .vagrant is lost, delete each of its machines with their disks.",
                "virsh --connect #{uri.shellescape} 'destroy #{domain}; undefine #{domain} --remove-all-storage'")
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
