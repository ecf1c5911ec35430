require "etc"

module ProvisionCluster
  # A node's machine. It has no box: it boots from the head, and SSH reaches it through the head.
  class Node
    # Limits how many nodes boot at the same time. An emulated node uses a whole CPU even while it waits for the head, and a
    # head without enough CPU time answers DHCP requests too late.
    BOOT_SLOTS = { "kvm" => 2 * Etc.nprocessors, "tcg" => [Etc.nprocessors - 2, 1].max }.transform_values { |n| SizedQueue.new(n) }.freeze

    attr_reader :name

    def initialize(project, head, name)
      @project = project
      @head = head
      @name = name
      @spec = project.plan["nodes"].find { |node| node["name"] == name }
    end

    def planned?
      !@spec.nil?
    end

    def configure(config)
      config.vm.synced_folder ".", "/vagrant", disabled: true
      config.vm.guest = :linux
      config.vm.graceful_halt_timeout = 180
      config.nfs.functional = false
      config.ssh.username = "root"
      config.ssh.insert_key = false
      config.ssh.sudo_command = "%c" # Node images have no sudo.
      config.ssh.shell = "sh -l"
      config.ssh.connect_timeout = 60
      config.vm.network :private_network, **@project.network
      config.vm.provider :libvirt do |libvirt|
        libvirt.mgmt_attach = false
        libvirt.disk_bus = "scsi"
        next unless planned?

        libvirt.memory = @spec["memoryMiB"]
        libvirt.cpus = @spec["cpus"]
        libvirt.loader = @spec["firmwareFile"] unless DomainXml.flash?(@spec["firmwareFile"])
      end
    end

    # Wraps `vagrant up` and `vagrant reload`.
    def start(env, &block)
      machine = env[:machine]
      return machine.ui.warn("Not starting, because #{@head.name} failed.") unless head_succeeded?

      @project.validate
      return machine.ui.warn("#{name} is no longer in the cluster. Remove it with: vagrant destroy #{name}") unless planned?

      state = machine.state.id
      return yield if state == :not_created && env[:action_name] == :machine_action_reload
      raise Error.new("#{name} boots from #{@head.name}, which is not running.", "vagrant up #{@head.name} #{name}") unless @head.ssh(env[:env])

      Checks.pool(machine)
      Checks.firmware(@spec["firmwareFile"]) unless machine.provider_config.connect_via_ssh
      @head.started(env)
      # Only a machine that is being created gets these: with them, the plugin prints false warnings at `destroy`.
      @spec["disks"].each { |disk| machine.provider_config.storage :file, size: "#{disk['bytes']}B", bus: "scsi" } if state == :not_created
      @was_running = env[:action_name] == :machine_action_up && %i[running paused].include?(state)
      @is_starting = true
      with_boot_slot(&block)
    rescue VagrantPlugins::ProviderLibvirt::Errors::FogCreateDomainVolumeError => e
      raise unless e.message.include?("exists already")

      raise Error.new("The disks of an earlier #{name} are still in the storage pool, and must be deleted.",
                      "vagrant destroy #{name} && vagrant up #{name}")
    end

    def customize(xml, ui)
      DomainXml.tune_emulation(xml, @project.plan)
      DomainXml.build_node(xml, @spec, @project.network[:libvirt__network_name])
      return if xml.search("/domain/devices/disk").size == @spec["disks"].size

      ui.warn("The disks differ from the cluster file. To recreate them empty: vagrant destroy #{name} && vagrant up #{name}")
    end

    def nic_models
      @spec["nics"].map { |nic| nic["model"] }
    end

    def started(env)
      return @head.started(env) unless @is_starting

      @is_starting = false
      watcher = BootWatcher.new(@head, env, Integer(@project.settings[:timeout]))
      return env[:ui].info("The node is up.") if @was_running && details(env[:env])&.fetch("phase") == "up"

      watcher.wait(@was_running ? %w[up returned] : %w[up])
    end

    # Shuts the node down over SSH. Returns true if it has powered off.
    def shut_down(env)
      machine = env[:machine]
      info = machine.ssh_info or return false
      machine.ui.info("Shutting down...")
      IO.popen([*Ssh.command(info, "-n"), "echo connected; poweroff"], err: File::NULL) do |output|
        next false unless output.gets

        machine.config.vm.graceful_halt_timeout.times.any? do
          sleep 1
          env[:interrupted] || machine.provider.state.id == :shutoff
        end
      ensure
        Process.kill("TERM", output.pid)
      end
    end

    # Wraps `vagrant snapshot save`. libvirt stores a snapshot in the machine's disks.
    def save_snapshot(env)
      return yield unless planned? && @spec["disks"].empty?

      env[:machine].ui.warn("Skipping the snapshot, because #{name} has no disk.")
    end

    # Wraps `vagrant destroy`.
    def destroy(env)
      is_absent = env[:machine].state.id == :not_created
      yield
      remove_stale_disks(env) if is_absent
      @project.remove_unused_state
    end

    # Returns nil while the node cannot be reached.
    def ssh_info(vagrant)
      proxy = @head.ssh(vagrant, "-W", "TARGET") or return
      @ip ||= @spec&.fetch("ip", nil) || details(vagrant)&.fetch("ip") or return
      { host: @ip, port: 22, private_key_path: [@project.key],
        proxy_command: proxy.map { |word| word == "TARGET" ? "%h:%p" : word.shellescape.gsub("%", "%%") }.join(" ") }
    end

    private

    # `vagrant up` starts all machines at once, each in its own thread.
    def head_succeeded?
      thread = Thread.list.find { |each| each[:machine]&.name.to_s == @head.name }
      thread&.join
      !@head.failed?
    end

    # The plugin does this only for a machine with a box. It has already checked that no domain has this name.
    def remove_stale_disks(env)
      machine = env[:machine]
      pools = machine.provider.driver.connection.client.list_all_storage_pools
      pool = pools.find { |each| each.name == machine.provider_config.storage_pool_name } or return
      pool.list_volumes.grep(/\A#{Regexp.escape(env[:domain_name])}-sd[a-z]+\.qcow2\z/).each do |volume|
        machine.ui.info("Removing the stale disk #{volume}...")
        pool.lookup_volume_by_name(volume).delete
      end
    end

    def with_boot_slot
      slots = BOOT_SLOTS[@project.plan["accelerator"]]
      slots.push(name)
      yield
    ensure
      slots.pop
    end

    def details(vagrant)
      json = @head.capture(vagrant, "provision", "list-nodes", "--json", name)
      json && JSON.parse(json)["nodes"].first
    end
  end
end
