require "digest"
require "fileutils"
require "json"
require "shellwords"

module ProvisionCluster
  # The settings of a project, the machines that follow from them, and its state in .vagrant/provision.
  class Project
    HEAD = "pc1".freeze
    STANDBY = "pc2".freeze
    JOINERS = [STANDBY, "witness"].freeze

    # `plan` is the output of `provision vagrant machines --json`.
    attr_reader :root, :id, :settings, :plan

    def initialize(root, defaults)
      @root = root
      @dotfiles = File.expand_path(ENV.fetch("VAGRANT_DOTFILE_PATH", ".vagrant"), root)
      @directory = File.join(@dotfiles, "provision")
      hide_state_from_git
      saved = created_names.any? && File.exist?(state_file) ? JSON.parse(File.read(state_file)) : {}
      @id = saved["id"] || Digest::SHA256.hexdigest(@dotfiles)[0, 8]
      names = defaults.keys.to_h { |key| [key, "PROVISION_#{key.upcase}"] }
      @variables = saved.fetch("variables", {}).merge(ENV.slice(*names.values)).reject { |_, value| value.empty? }
      @settings = defaults.to_h { |key, default| [key, @variables.fetch(names[key], default)] }
      @plan = read_plan
    rescue Error => e
      # Existing machines can be halted and destroyed even if the cluster file is invalid.
      raise if created_names.empty?

      @error = e
      @plan = { "nodes" => [] }
    end

    # Includes the machines that exist but are no longer in the plan.
    def node_names
      (plan["nodes"].map { |node| node["name"] } | created_names) - [HEAD] - joiner_names
    end

    # The standby and the witness, if they are in the plan or exist. A cluster with one head may have nodes with their names.
    def joiner_names
      (plan.fetch("joiners", []).map { |each| each["name"] } | (created_names & JOINERS)) - plan["nodes"].map { |node| node["name"] }
    end

    # Options for the cluster network. The host has no address on it, so its subnet cannot clash with any other.
    def network(mac = nil)
      { libvirt__network_name: "provision-#{id}", libvirt__forward_mode: "veryisolated", libvirt__dhcp_enabled: false,
        libvirt__bridge_stp: false, auto_config: false, mac: mac }.compact
    end

    # The private SSH key for root on the nodes.
    def key
      File.join(@directory, "node_key")
    end

    # The command that builds a box with the site's images.
    def box_command
      "sudo provision vagrant box #{settings[:cluster_file].to_s.shellescape}"
    end

    # Raises the error in the settings, if there is one.
    def validate
      raise @error if @error
    end

    def save
      FileUtils.mkdir_p(@directory, mode: 0o700)
      File.write("#{state_file}.new", JSON.pretty_generate(id: id, variables: @variables))
      File.rename("#{state_file}.new", state_file)
      run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "vagrant", "-f", key) unless File.exist?(key)
    end

    def remove_unused_state
      return unless created_names.empty? && File.directory?(@directory)

      # With VAGRANT_DOTFILE_PATH, the directory can be one that has other files.
      FileUtils.rm_f([state_file, "#{state_file}.new", key, "#{key}.pub"])
      Dir.rmdir(@directory) if Dir.empty?(@directory) && !File.symlink?(@directory)
    end

    private

    # The state has private keys, and IDs with which a clone would control this project's machines.
    def hide_state_from_git
      file = File.join(@dotfiles, ".gitignore")
      return if File.exist?(file)

      # With VAGRANT_DOTFILE_PATH, the directory can be one that has other files.
      patterns = File.basename(@dotfiles) == ".vagrant" ? %w[*] : %w[/machines/ /provision/node_key* /provision/state.json*]
      FileUtils.mkdir_p(@dotfiles)
      File.write(file, "#{patterns.join("\n")}\n")
    rescue Errno::EACCES, Errno::EROFS
      nil # Vagrant cannot store any state there either.
    end

    def state_file
      File.join(@directory, "state.json")
    end

    def created_names
      Dir.glob("*/libvirt/id", base: File.join(@dotfiles, "machines")).map { |path| path.split("/").first }.sort
    end

    def read_plan
      unless settings[:timeout].to_s.match?(/\A[1-9]\d*\z/)
        raise Error, "The timeout must be a whole number of seconds, not #{settings[:timeout]}."
      end

      flags = settings.slice(:nodes, :firmware, :memory, :cpus, :accelerator, :heads).compact.map { |key, value| "--#{key}=#{value}" }
      JSON.parse(run(command, "vagrant", "machines", "--json", *flags, "--", settings[:cluster_file].to_s))
    end

    # Prefers the installation that contains this directory, then the one that wrote it, then PATH.
    def command
      pointer = File.join(@dotfiles, "provision-command")
      candidates = [
        (File.expand_path("../scripts/provision", root) if File.exist?(File.join(root, "box/customize.sh"))),
        (File.read(pointer).chomp if File.exist?(pointer)),
        Vagrant::Util::Which.which("provision")
      ]
      candidates.compact.find { |path| File.executable?(path) } or
        raise Error.new("This project needs the command provision in PATH.",
                        "npm install --global --prefix ~/.local ./provision-*.tgz", "export PATH=~/.local/bin:$PATH")
    end

    def run(*words)
      result = Vagrant::Util::Subprocess.execute(*words, workdir: root)
      raise Error, result.stderr.force_encoding("UTF-8").scrub.strip unless result.exit_code.zero?

      result.stdout.force_encoding("UTF-8")
    end
  end
end
