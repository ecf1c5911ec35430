require "nokogiri"

module ProvisionCluster
  # Adds the hardware that vagrant-libvirt has no settings for to a libvirt domain. Runs before each start.
  module DomainXml
    QEMU = "http://libvirt.org/schemas/domain/qemu/1.0".freeze

    class << self
      # libvirt cannot describe the CPU that QEMU emulates fastest, so it is passed as an argument.
      def tune_emulation(xml, plan, buffer = "codeBufferMiB")
        xml.root["type"] = plan["accelerator"] == "kvm" ? "kvm" : "qemu"
        xml.search("/domain/features/tcg").remove
        emulation = plan["emulation"]
        set_argument(xml, "-cpu", "", emulation&.fetch("cpu"))
        add(xml, "features") { |x| x.tcg { x.send(:"tb-cache", emulation[buffer], unit: "MiB") } } if emulation
      end

      # Firmware without its variables cannot be loaded as a ROM, which is all that the plugin offers without an NVRAM file.
      def flash?(firmware)
        File.basename(firmware.to_s).include?("_CODE")
      end

      def build_node(xml, node, network)
        xml.search("/domain/os/boot", "/domain/os/bios", "/domain/devices/interface").remove
        xml.search("/domain/devices/controller[@type='scsi' or @model='pci-bridge']").remove
        file = node["firmwareFile"]
        flash = "readonly=on,format=#{file.end_with?('.qcow2') ? 'qcow2' : 'raw'},file=#{file}" if flash?(file)
        set_argument(xml, "-drive", "if=pflash,", flash)
        # If the network boot fails, the BIOS starts again.
        add(xml, "os") { |x| x.bios(useserial: "yes", rebootTimeout: 5000) }
        add(xml, "devices") { |x| x.watchdog(model: "i6300esb", action: "reset") } unless xml.at("/domain/devices/watchdog")
        node["nics"].each_with_index { |nic, index| add_nic(xml, nic, network, boots: index.zero?, bios: node["firmware"] == "bios") }
        node["nics"].filter_map { |nic| nic["bus"] }.uniq.each do |bus|
          add(xml, "devices") { |x| x.controller(type: "pci", index: bus, model: "pci-bridge") }
        end
        disks = xml.search("/domain/devices/disk")
        add(xml, "devices") { |x| x.controller(type: "scsi", index: 0, model: "virtio-scsi") } if disks.any?
        disks.zip(node["disks"]).each_with_index { |(element, disk), unit| describe_disk(element, disk || {}, unit) }
      end

      private

      # Replaces QEMU's argument `flag` whose value starts with `prefix`. Removes it if `rest` is nil.
      def set_argument(xml, flag, prefix, rest)
        xml.root.add_namespace_definition("qemu", QEMU)
        xml.xpath("//qemu:arg[@value='#{flag}']", "qemu" => QEMU).each do |argument|
          [argument.next_element, argument].each(&:remove) if argument.next_element["value"].start_with?(prefix)
        end
        return unless rest

        xml.root.add_child("<qemu:commandline/>") unless xml.at_xpath("//qemu:commandline", "qemu" => QEMU)
        xml.at_xpath("//qemu:commandline", "qemu" => QEMU).add_child("<qemu:arg value='#{flag}'/><qemu:arg value='#{prefix}#{rest}'/>")
      end

      # A BIOS boots through the NIC's option ROM. UEFI has its own PXE client.
      def add_nic(xml, nic, network, boots:, bios:)
        add(xml, "devices") do |x|
          x.interface(type: "network") do
            x.source(network: network)
            x.mac(address: nic["mac"])
            x.model(type: nic["model"])
            x.boot(order: 1) if boots
            x.rom(enabled: "no") unless boots && bios
            x.address(type: "pci", bus: nic["bus"], slot: nic["slot"]) if nic["bus"]
          end
        end
      end

      def describe_disk(element, disk, unit)
        element.search("serial", "product", "address").remove
        element.at("target")["rotation_rate"] = 1 if disk["rotational"] == false
        Nokogiri::XML::Builder.with(element) do |x|
          x.serial(disk["serial"]) if disk["serial"]
          x.product(disk["model"]) if disk["model"]
          x.address(type: "drive", controller: 0, bus: 0, target: 0, unit: unit)
        end
      end

      def add(xml, parent, &block)
        Nokogiri::XML::Builder.with(xml.at("/domain/#{parent}"), &block)
      end
    end
  end
end
