module ProvisionCluster
  # The machine of the standby head or of the witness. It has the head's box, and joins the head once.
  class Joiner < Head
    # A new invitation replaces the unused ones, so the machines join one after the other.
    JOINING = Monitor.new

    attr_reader :name

    def initialize(project, head, name)
      super(project)
      @head = head
      @name = name
    end

    def planned?
      !spec.nil?
    end

    def start(env, &block)
      return super if planned?

      env[:machine].ui.warn("#{name} is no longer in the cluster. Remove it with: vagrant destroy #{name}")
    end

    private

    def spec
      @project.plan.fetch("joiners", []).find { |each| each["name"] == name }
    end

    def set_up(machine)
      vagrant = machine.env
      return run_setup(machine) if capture(vagrant, "test", "-e", "/var/lib/provision/heads/membership.json")

      # `vagrant up` starts all machines at once, each in its own thread.
      Thread.list.find { |each| each[:machine]&.name.to_s == @head.name }&.join
      JOINING.synchronize do
        json = @head.capture(vagrant, "provision", "head", "invite", "--json") or
          raise Error.new("#{name} cannot get an invitation from #{@head.name}.", "vagrant up #{@head.name} #{name}")
        invitation = JSON.parse(json)["invitations"].find { |each| each["role"] == spec["role"] } or
          raise Error.new("The cluster still has the former #{name}.", "vagrant ssh #{@head.name} -- sudo provision head remove #{name}")
        run_setup(machine, "invitation" => invitation["invitation"])
      end
    end
  end
end
