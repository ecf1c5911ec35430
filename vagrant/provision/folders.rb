require "vagrant/action/builtin/mixin_synced_folders"

module ProvisionCluster
  # The directories that are copied to a head.
  module Folders
    extend Vagrant::Action::Builtin::MixinSyncedFolders

    # The set-up replaces the cluster file in this copy of the site, so it cannot be /vagrant.
    SITE = "/var/lib/provision-vagrant/site".freeze

    # Vagrant's default arguments follow links, but those of a site point to files on the nodes.
    ARGUMENTS = %w[--archive --delete].freeze

    # `site` is nil if the cluster file needs no other files.
    def self.configure(config, site)
      config.vm.synced_folder ".", "/vagrant", type: "rsync", rsync__exclude: ["/*.box"], rsync__args: site && ARGUMENTS
      return unless site

      excluded = [".git", "*.box", *site["excluded"]].map { |name| "--exclude=/#{name}" }
      config.vm.synced_folder site["directory"], SITE, type: "rsync", rsync__chown: false,
                                                       rsync__args: [*ARGUMENTS, "--delete-excluded", *excluded]
    end

    # Vagrant itself copies them only when the machine boots.
    def self.update(machine)
      folders = synced_folders(machine)
      plugins[:rsync].first.new.enable(machine, folders[:rsync], {}) if folders[:rsync]
      # `vagrant rsync` copies only the folders in this record, which a failed boot has not written.
      save_synced_folders(machine, folders, merge: true, vagrantfile: true)
    end
  end
end
