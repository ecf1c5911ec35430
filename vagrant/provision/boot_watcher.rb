require "io/wait"

module ProvisionCluster
  # Prints the head's events for a node that has just been started, until the node is up.
  class BootWatcher
    def initialize(head, env, timeout)
      @head = head
      @env = env
      @name = env[:machine].name.to_s
      @timeout = timeout
      @started_at = now
    end

    # Returns at the first event of one of the `final_kinds`.
    def wait(final_kinds)
      @env[:ui].info("Waiting for the node to boot from #{@head.name}...")
      command = "date +%s%3N; exec sudo provision events --follow --json #{@name.shellescape}"
      # The terminal makes the remote command exit when the connection closes.
      IO.popen([*@head.ssh(@env[:env], "-tt"), command], "r+", err: %i[child out]) do |stream|
        follow(stream, final_kinds)
      ensure
        Process.kill("TERM", stream.pid)
      end
    end

    private

    def follow(stream, final_kinds)
      started_at_ms = nil # By the head's clock. Earlier events belong to earlier boots.
      loop do
        line = next_line(stream)
        started_at_ms ||= line.to_i - (elapsed * 1000) if line.match?(/\A\d+\z/)
        @last_message = line unless line.empty? || line.start_with?("{")
        next unless started_at_ms && line.start_with?("{")

        event = JSON.parse(line)
        next if event["atMs"] < started_at_ms

        @env[:ui].detail(format("%4d s  %-8s  %s", (event["atMs"] - started_at_ms) / 1000, event["kind"], event["text"]))
        return @env[:ui].success("The node is up.") if final_kinds.include?(event["kind"])
      end
    end

    def next_line(stream)
      loop do
        fail_with("did not come up within #{@timeout} s") if elapsed > @timeout
        ready = stream.wait_readable(2)
        line = stream.gets if ready
        raise Vagrant::Errors::VagrantInterrupt if @env[:interrupted]
        return line.force_encoding("UTF-8").scrub.strip if line
        raise Error, "Cannot follow the events of #{@name} on #{@head.name}: #{@last_message}" if ready

        fail_with("stopped before it was up") unless @env[:machine].provider.state.id == :running
      end
    end

    def fail_with(problem)
      why = @head.capture(@env[:env], "provision", "why", @name) || "#{@head.name} did not respond.\n"
      machine = @env[:machine]
      raise Error.new("#{@name} #{problem}.\n\n#{why}\nThe machine was not removed.",
                      "virsh --connect #{machine.provider_config.uri} console #{machine.id}    # to see its console",
                      "vagrant up #{@name}    # to wait longer",
                      "vagrant reload --force #{@name}    # to boot it again")
    end

    def elapsed
      now - @started_at
    end

    def now
      Process.clock_gettime(Process::CLOCK_MONOTONIC)
    end
  end
end
