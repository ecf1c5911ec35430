require "monitor"
require "open3"
require "shellwords"

module ProvisionCluster
  # The head's machine.
  class Head
    SETUP_SCRIPT = File.join(__dir__, "setup-head.sh")

    # The other head, through which commands go while this one is not running.
    attr_writer :standby

    def initialize(project)
      @project = project
      @lock = Monitor.new
    end

    def name
      Project::HEAD
    end

    def planned?
      true
    end

    def configure(config)
      config.vm.box = @project.settings[:box]
      config.vm.box_check_update = false
      config.vm.guest = :debian
      config.vm.boot_timeout = 900
      config.vm.graceful_halt_timeout = 180
      config.vm.allow_fstab_modification = false
      config.nfs.functional = false
      Folders.configure(config, @project.plan["site"])
      config.vm.network :private_network, **@project.network(spec&.fetch("mac"))
      config.vm.provider :libvirt do |libvirt|
        libvirt.memory = @project.plan.dig("head", "memoryMiB")
        libvirt.cpus = 2
      end
    end

    # Wraps `vagrant up` and `vagrant reload`.
    def start(env)
      machine = env[:machine]
      @project.validate
      Checks.package(package)
      Checks.pool(machine)
      Checks.box(machine, @project) if machine.state.id == :not_created
      @project.save
      @project.plan["notes"].each { |note| machine.ui.warn(note) }
      yield
    rescue StandardError
      @failed = true
      raise
    end

    def failed?
      @failed
    end

    # Runs before each boot.
    def customize(xml, _ui)
      @has_booted = true
      DomainXml.tune_emulation(xml, @project.plan, "headCodeBufferMiB")
    end

    # Makes the head serve the site, at most once in each run of Vagrant.
    def started(env)
      @lock.synchronize do
        next if @set_up

        @project.validate
        @project.save
        own = machine(env[:env])
        # After a failover, the nodes start with the site that the standby has.
        next unless planned? && own.provider.state.id == :running

        Folders.update(own) unless @has_booted
        @reapply = env[:machine_action] == :provision
        set_up(own)
        @set_up = true
      end
    end

    # Wraps `vagrant destroy`. The plugin would leave a copy of every version of the box in the storage pool.
    def destroy(env)
      machine = env[:machine]
      own_box = machine.config.vm.box == Checks::OWN_BOX && machine.state.id != :not_created
      copy = backing_files(machine)[machine.provider.driver.get_domain.volumes.first&.path] if own_box
      yield
      if copy && !backing_files(machine).value?(copy)
        machine.provider.driver.connection.volumes.all(path: copy).first.destroy
      end
      @project.remove_unused_state
    end

    def machine(vagrant)
      @lock.synchronize { vagrant.machine(name.to_sym, :libvirt) }
    end

    # Returns the command line of an SSH connection to the head, or nil if none is running.
    def ssh(vagrant, *options)
      info = @lock.synchronize { machine(vagrant).ssh_info }
      info ? Ssh.command(info, *options) : @standby&.ssh(vagrant, *options)
    end

    # Runs a command as root. Returns its output, or nil if it fails.
    def capture(vagrant, *command)
      connection = ssh(vagrant) or return
      output, _errors, status = Open3.capture3(*connection, ["sudo", *command].shelljoin)
      output.force_encoding("UTF-8") if status.success?
    end

    private

    def package
      @project.settings[:package] && File.expand_path(@project.settings[:package], @project.root)
    end

    def spec
      @project.plan["head"]
    end

    def set_up(machine)
      run_setup(machine)
    end

    def run_setup(machine, more = {})
      plan = @project.plan
      values = plan["head"].slice("packages", "images", "takeoverSeconds").merge(
        spec.slice("name", "role", "mac", "address", "ownAddress"),
        site_values(plan["site"]),
        more,
        "accelerator" => plan["accelerator"],
        "boxCommand" => @project.box_command,
        "reapply" => ("yes" if @reapply),
        "config" => "#{plan['head']['config']}authorizedKeys: #{[File.read("#{@project.key}.pub").strip].to_json}\n",
        "cluster" => plan["clusterFile"],
        "package" => upload_package(machine)
      )
      script = values.map { |key, value| "#{key}=#{Array(value).join(' ').shellescape}\n" }.join + File.read(SETUP_SCRIPT)
      Open3.popen2e(*ssh(machine.env), "sudo bash -s") do |input, output, process|
        input.write(script)
        input.close
        output.each_line { |line| machine.ui.detail(line.force_encoding("UTF-8").scrub.chomp) }
        raise Error, "Setting up Provision on #{name} failed; see the output above." unless process.value.success?
      end
    end

    def site_values(site)
      return {} unless site

      site.slice("digest", "fileMode", "slurmNodes").merge("site" => Folders::SITE, "siteImages" => site["images"])
    end

    # Returns the path of the package on the head. The file name is its checksum, so that it is uploaded only once.
    def upload_package(machine)
      return unless package

      path = "/var/tmp/provision-#{Digest::SHA256.file(package).hexdigest}.deb"
      unless capture(machine.env, "test", "-e", path)
        machine.ui.info("Uploading #{package}...")
        machine.communicate.upload(package, "#{path}.part")
        capture(machine.env, "mv", "#{path}.part", path)
      end
      path
    end

    # Maps the path of each volume to that of its backing file.
    def backing_files(machine)
      pools = machine.provider.driver.connection.client.list_all_storage_pools.select(&:active?)
      # The volumes that list_all_volumes returns are unusable in ruby-libvirt 0.7.
      pools.flat_map { |pool| pool.list_volumes.map { |name| pool.lookup_volume_by_name(name) } }.to_h do |volume|
        [volume.path, Nokogiri::XML(volume.xml_desc).at("/volume/backingStore/path")&.text]
      end
    end
  end
end
