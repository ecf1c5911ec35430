#!/bin/sh
# Which port is which, by what sysfs shows of the PCI bus: that is there before any driver is. Sourced; functions only. SYS is /sys but in tests.
#
# A card is whatever ZNYX (subsystem vendor 110d) has put behind one bridge, or four identical functions behind one bridge that are not on the
# mainboard: `znyx`, the next `znyx2`. All other Ethernet functions are `onboard`. Ports count from 1 in the order of PCI addresses, so neither
# the order in which drivers are loaded nor the port that booted changes a name.
#
# Some functions have several ports, as on a ConnectX-3. Only their drivers reveal those, so they are numbered after all functions.
#
# NUMBERING follows from the head's key nicNumbering. Unless it is `pci`, the mainboard's NICs come first, and a dead port leaves a gap where
# that can be seen. They are in the order of the firmware's indexes with `firmware`, and in that of their PCI addresses with `mainboard`.
SYS=${SYS:-/sys}
NUMBERING=${NUMBERING:-firmware}

# provision_cards [any-quad]: prints a line `CARD PORT ADDRESS` for every Ethernet function, and `CARD PORT ADDRESS NUMBER` for each
# further port of a function. With `any-quad`, four on-board ports count as a card too.
provision_cards() {
    if [ "$NUMBERING" = pci ]; then
        provision_cards_in_pci_order "$@"
        return
    fi
    _zeroth=$(provision_zeroth_port)
    provision_cards_in_pci_order "$@" | while read -r _card _port _address _further; do
        [ -z "$_further" ] && provision_has_onboard_index "$SYS/bus/pci/devices/$_address" || _index=0
        if [ -n "$_zeroth" ] && { [ "$_index" != 0 ] || [ "$_address$_further" = "$_zeroth" ]; }; then _index=$((_index + 1)); fi
        echo "$_card $_port $_index $_address $_further"
    done | provision_sort_onboard | provision_renumber
}

# Prints the address of the first port if the firmware counts from 0. Only on-board devices have an index from SMBIOS, but an ACPI index of 0
# usually means that there is none, so it counts only if the chip's next port has 1.
provision_zeroth_port() {
    [ "$NUMBERING" = firmware ] || return 0
    for _dev in "$SYS"/bus/pci/devices/*; do
        read -r _class 2>/dev/null <"$_dev/class" && [ "$_class" = 0x020000 ] || continue
        if grep -qsx 0 "$_dev/index" || { grep -qsx 0 "$_dev/acpi_index" && grep -qsx 1 "${_dev%.0}.1/acpi_index"; }; then
            echo "${_dev##*/}"
        fi
    done | awk '{ address = $0 } END { if (NR == 1) print address }'
}

# Sorts the on-board lines that have an index by it. If two chips share an index, each counts its own ports, and the PCI order stays.
provision_sort_onboard() {
    awk -v numbering="$NUMBERING" '
        { line[NR] = $0 }
        numbering == "firmware" && $1 == "onboard" && $3 > 0 {
            chip = substr($4, 1, length($4) - 2)
            if (($3 in chipOf) && chipOf[$3] != chip) isAmbiguous = 1
            chipOf[$3] = chip
            key[NR] = $3 + 0
            for (at = ++count; at > 1 && key[sorted[at - 1]] > key[NR]; at--) sorted[at] = sorted[at - 1]
            sorted[at] = NR
        }
        END { for (row = 1; row <= NR; row++) print line[((row in key) && !isAmbiguous) ? sorted[++printed] : row] }'
}

# Reads lines `CARD PORT INDEX ADDRESS [NUMBER]`, and prints them with new ports and without the firmware's index.
# Indexes need not start at 1 or follow the bus, so they become port numbers only if exactly one of an even number of ports is missing.
provision_renumber() {
    awk '
        # Returns the position from 1 to 4 that the function number, or else the device number, gives a port of a card.
        function positionOnCard(row,    digit) {
            digit = substr(place[row], length(place[row]) - ((card[row] in hasFunctions) ? 0 : 2), 1)
            return (index("0123456789abcdef", digit) - 1) % 4 + 1
        }
        {
            card[NR] = $1; port[NR] = $2; position[NR] = $3 + 0; place[NR] = $4 (NF > 4 ? " " $5 : "")
            if ($4 !~ /0$/) hasFunctions[$1] = 1
        }
        END {
            for (row = 1; row <= NR; row++) {
                name = card[row]
                if (name != "onboard") position[row] = positionOnCard(row)
                if (!position[row]) continue
                if (position[row] <= last[name]) isUnordered[name] = 1
                last[name] = position[row]
                port[row] = ++count[name]
            }
            for (name in count) hasGap[name] = count[name] % 2 && last[name] == count[name] + 1 && !(name in isUnordered)
            others = count["onboard"] + hasGap["onboard"]
            for (row = 1; row <= NR; row++)
                print card[row], (!position[row] ? ++others : hasGap[card[row]] ? position[row] : port[row]), place[row]
        }'
}

provision_cards_in_pci_order() {
    _nics='' _further='' _seen='' _ports='' _number=0 _builtin=''
    for _dev in "$SYS"/bus/pci/devices/*; do
        read -r _class 2>/dev/null <"$_dev/class" || continue
        case $_class in 0x02* | 0x0c06*) ;; *) continue ;; esac
        [ -e "$_dev/physfn" ] && continue # a virtual function of another
        # A card that can also run InfiniBand has another class, so all of its Ethernet ports are further ports.
        case $_class in 0x0200*) _first=2 ;; *) _first=1 ;; esac
        for _index in $(provision_ports_at "${_dev##*/}" | sed -n "$_first,\$s/ .*//p"); do
            _further="$_further${_dev##*/} onboard $_index
"
        done
        [ "$_first" = 2 ] || continue
        _bridge=$(readlink -f "$_dev") _bridge=${_bridge%/*} _key=onboard
        if read -r _class 2>/dev/null <"$_bridge/class" && [ "${_class#0x0604}" != "$_class" ]; then
            read -r _vendor <"$_dev/vendor"
            read -r _device <"$_dev/device"
            _key=${_bridge##*/}/$_vendor:$_device
            read -r _vendor 2>/dev/null <"$_dev/subsystem_vendor" && [ "$_vendor" = 0x110d ] && _key=${_bridge##*/}/znyx
        fi
        provision_has_onboard_index "$_dev" && _builtin="$_builtin $_key"
        _nics="$_nics${_dev##*/} $_key
"
    done
    [ -n "$_builtin" ] || _builtin=$(provision_guess_onboard)
    [ "${1-}" = any-quad ] && _builtin=''
    # A here document and no pipe: the variables are wanted afterwards.
    while read -r _address _key _index; do
        [ -n "$_key" ] || continue
        if provision_is_card "$_key"; then
            case " $_seen " in
                *" $_key="*)
                    _card=${_seen##*" $_key="} _card=${_card%% *}
                    ;;
                *)
                    _number=$((_number + 1)) _card=znyx
                    [ "$_number" = 1 ] || _card=znyx$_number
                    _seen="$_seen $_key=$_card"
                    ;;
            esac
        else
            _card=onboard
        fi
        _port=1
        case "$_ports" in *"|$_card "*) _port=${_ports##*"|$_card "} _port=$((${_port%%|*} + 1)) ;; esac
        _ports="$_ports|$_card $_port|"
        echo "$_card $_port $_address${_index:+ $_index}"
    done <<EOF
$_nics$_further
EOF
    unset _nics _further _seen _ports _builtin
}

# The firmware numbers the devices on the mainboard (ACPI _DSM or SMBIOS type 41). QEMU reports 0 for all others.
provision_has_onboard_index() {
    for _file in "$1/acpi_index" "$1/index"; do
        read -r _index 2>/dev/null <"$_file" && [ "${_index:-0}" != 0 ] && return 0
    done
    return 1
}

# Without such numbers, the first NIC on the bus is taken to be on the mainboard, unless it is in a slot or has the DEC chip of a ZNYX card.
provision_guess_onboard() {
    printf %s "$_nics" | while read -r _address _key; do
        case $_key in */znyx | */0x1011:*) continue ;; esac
        grep -qsx "${_address%.*}" "$SYS"/bus/pci/slots/*/address && continue
        echo "$_key"
        break
    done
}

provision_is_card() {
    case $1 in
        */znyx) return 0 ;;
        onboard) return 1 ;;
    esac
    case " $_builtin " in *" $1 "*) return 1 ;; esac
    case $NUMBERING/$(printf %s "$_nics" | grep -c " $1\$") in */4 | firmware/3 | mainboard/3) return 0 ;; esac
    return 1
}

# provision_ports_at ADDRESS: prints `NUMBER NAME` for each Ethernet port of a PCI function, in order. NUMBER is the kernel's dev_port plus 1.
provision_ports_at() {
    for _net in "$SYS/bus/pci/devices/$1"/net/* "$SYS/bus/pci/devices/$1"/virtio*/net/*; do
        [ -e "$_net" ] || continue
        read -r _type 2>/dev/null <"$_net/type" && [ "$_type" != 1 ] && continue
        read -r _dev_port 2>/dev/null <"$_net/dev_port" || _dev_port=0
        echo "$((_dev_port + 1)) ${_net##*/}"
    done | awk '!($1 in names) { names[$1] = $2 } END { for (n = 1; n <= 64; n++) if (n in names) print n, names[n] }'
}

# provision_name_at ADDRESS [NUMBER]: prints the current name of that port of a PCI function, or of its first port.
provision_name_at() {
    provision_ports_at "$1" | sed -n "s/^${2:-[0-9]*} //p" | head -n 1
}

# The second port of a ConnectX-3 may be an InfiniBand port, which appears only after the initrd.
provision_has_several_ports() {
    set -- "$SYS/bus/pci/devices/$1" "$SYS/bus/pci/devices/$1"/net/*
    [ "$#" -gt 2 ] || [ -e "$1/mlx4_port2" ]
}

# The name that the port with a MAC address has now: of hardware, not of what is made of it.
provision_name_of() {
    for _net in "$SYS"/class/net/*; do
        [ -e "$_net/device" ] && read -r _mac <"$_net/address" && [ "$_mac" = "$1" ] && echo "${_net##*/}" && return
    done
    return 1
}
