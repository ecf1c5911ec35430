module ProvisionCluster
  # An error that Vagrant prints without a backtrace, followed by the commands that fix it.
  class Error < Vagrant::Errors::VagrantError
    attr_reader :error_message

    def initialize(problem, *commands)
      @error_message = commands.empty? ? problem : "#{problem} Run:\n\n#{commands.map { |line| "    #{line}\n" }.join}"
      super()
    end
  end
end
