# Connects Head and Node to vagrant-libvirt, which expects every machine to have a box and a DHCP lease from libvirt.
# Machines that the user adds to the Vagrantfile are not affected.

%w[provider driver errors action].each { |name| require "vagrant-libvirt/#{name}" }

module ProvisionCluster
  # Middleware that passes the remaining actions to a method as its block.
  class Around
    def initialize(app, _env, handler)
      @app = app
      @handler = handler
    end

    def call(env)
      @handler.call(env) { @app.call(env) }
    rescue VagrantPlugins::ProviderLibvirt::Errors::DomainNameExists => e
      raise Checks.name_taken_error(env[:machine].provider_config.uri, e.extra_data[:domain_name])
    end
  end

  # Runs in `up`, `reload` and `provision`, after the folders are synced and before the user's provisioners. A provisioner
  # of our own would come after those that the user defines for all machines, and `--no-provision` would skip it.
  module Started
    def initialize(app, env)
      start = lambda do |inner|
        app.call(inner)
        member = ProvisionCluster.member(inner[:machine])
        member.started(inner) if member && !inner[:interrupted] && inner[:machine].provider.state.id == :running
      end
      super(start, env)
    end
  end

  module ProviderPatch
    def action(name)
      member = ProvisionCluster.member(@machine) or return super
      builder = Vagrant::Action::Builder.new
      case name.to_sym
      when :up, :reload then builder.use(Around, member.method(:start)).use(super)
      when :destroy
        # The plugin finds disks only in an active pool of the configured name. A failed `up` leaves a disk without a domain.
        Checks.pool(@machine)
        builder.use(Around, member.method(:destroy)).use(super)
      when :snapshot_save then member.is_a?(Node) ? builder.use(Around, member.method(:save_snapshot)).use(super) : super
      else super
      end
    end

    def ssh_info
      node = ProvisionCluster.member(@machine)
      return super unless node.is_a?(Node)

      node.ssh_info(@machine.env) if state.id == :running
    end
  end

  module DriverPatch
    def connection
      super
    rescue VagrantPlugins::ProviderLibvirt::Errors::FogLibvirtConnectionError => e
      raise Checks.connection_error(@machine.provider_config.uri, e.extra_data[:error_message].lines.last.strip)
    end

    # Without an address, the plugin considers a running machine inaccessible and refuses to halt it.
    def get_ipaddress(*)
      ProvisionCluster.member(@machine).is_a?(Node) ? @machine.name.to_s : super
    end
  end

  # SetBootOrder is the plugin's last action before it starts a domain.
  module CustomizeDomain
    def call(env)
      machine = env[:machine]
      if (member = ProvisionCluster.member(machine))
        libvirt = machine.provider.driver.connection.client
        xml = Nokogiri::XML(libvirt.lookup_domain_by_uuid(machine.id).xml_desc)
        member.customize(xml, machine.ui)
        libvirt.define_domain_xml(xml.to_s)
      end
      super
    rescue Libvirt::DefinitionError => e
      raise Error, "libvirt rejected the hardware of #{machine.name}: #{e.message}"
    end
  end

  # Version 0.12 of the plugin gives each NIC the model in this list when it starts a domain, or else virtio.
  module KeepNicModels
    def network_interfaces(machine, *)
      node = ProvisionCluster.member(machine)
      node.is_a?(Node) ? node.nic_models.map { |model| { model_type: model } } : super
    end
  end

  # Vagrant's own shutdown sends many commands and reconnects whenever one takes 5 s, as they can under emulation.
  module ShutDownNode
    def call(env)
      node = ProvisionCluster.member(env[:machine])
      return super unless node.is_a?(Node)

      env[:result] = !env[:force_halt] && node.shut_down(env)
      @app.call(env)
    end
  end

  # A node that cannot be halted over SSH is powered off. Firmware ignores the ACPI request that the plugin would send.
  # The plugin sends it even with --force, so a head would shut down in order instead of losing its power.
  module SkipAcpiShutdown
    def call(env)
      member = ProvisionCluster.member(env[:machine])
      return super unless member.is_a?(Node) || (member && env[:force_halt])

      env[:result] = false
      @app.call(env)
    end
  end

  Vagrant::Action::Builtin::Provision.prepend(Started)
  Vagrant::Action::Builtin::GracefulHalt.prepend(ShutDownNode)
  VagrantPlugins::ProviderLibvirt::Provider.prepend(ProviderPatch)
  VagrantPlugins::ProviderLibvirt::Driver.prepend(DriverPatch)
  VagrantPlugins::ProviderLibvirt::Action::SetBootOrder.prepend(CustomizeDomain)
  VagrantPlugins::ProviderLibvirt::Action::StartDomain.prepend(KeepNicModels)
  VagrantPlugins::ProviderLibvirt::Action::ShutdownDomain.prepend(SkipAcpiShutdown)
end
