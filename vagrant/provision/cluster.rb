# The entry point for the Vagrantfile: defines the head and the nodes.

require_relative "error"

unless Vagrant.has_plugin?("vagrant-libvirt")
  raise ProvisionCluster::Error.new(
    "This project needs the plugin vagrant-libvirt.",
    "sudo apt-get install vagrant-libvirt      # with the Vagrant of Debian or Ubuntu",
    "sudo dnf install vagrant-libvirt          # with that of Fedora",
    "vagrant plugin install vagrant-libvirt    # with any other; run it outside this directory"
  )
end

%w[project checks folders ssh head joiner node boot_watcher domain_xml provider_patches].each { |name| require_relative name }

module ProvisionCluster
  @members = {}

  def self.define(config, root, **defaults)
    Checks.not_copied(root) unless ENV.key?("VAGRANT_DOTFILE_PATH")
    project = Project.new(File.realpath(root), defaults)
    head = Head.new(project)
    joiners = project.joiner_names.map { |name| Joiner.new(project, head, name) }
    head.standby = joiners.find { |each| each.name == Project::STANDBY }
    members = [head, *joiners, *project.node_names.map { |name| Node.new(project, head, name) }]
    members.each do |member|
      @members[[project.root, member.name]] = member
      config.vm.define(member.name, primary: member == head, autostart: member.planned?) do |machine|
        machine.vm.provider(:libvirt) { |libvirt| configure_libvirt(libvirt, project, member.name) }
        member.configure(machine)
      end
    end
  end

  # Returns the Head, Joiner or Node of a Vagrant machine, or nil for a machine that the user has added.
  def self.member(machine)
    @members[[File.realpath(machine.env.root_path), machine.name.to_s]]
  end

  def self.configure_libvirt(libvirt, project, name)
    # Fedora's default is a session of the user, which cannot create networks. This setting makes the plugin ignore the variable.
    libvirt.qemu_use_session = false
    uri = ENV.fetch("LIBVIRT_DEFAULT_URI", "")
    libvirt.uri = uri unless uri.empty? || uri.include?("/session")
    libvirt.default_prefix = "#{File.basename(project.root)}-#{project.id}_"
    # The plugin writes this path into XML without escaping it.
    libvirt.description = "Source: #{File.join(project.root, 'Vagrantfile')}".encode(xml: :text)
    # The head refuses a known MAC address that appears with a new UUID, so a recreated node needs its old one.
    libvirt.uuid = Digest::SHA256.hexdigest("#{project.id} #{name}").unpack("a8a4a4a4a12").join("-")
    libvirt.machine_type = "pc"
    libvirt.graphics_type = "none"
    libvirt.random model: "random"
    if project.plan["accelerator"] == "kvm"
      libvirt.cpu_mode = "host-passthrough"
    else
      libvirt.driver = "qemu"
      libvirt.cpu_mode = "custom"
      libvirt.cpu_model = "qemu64"
    end
  end
end
